// Serves a disk image as one FUSE file that is limited like Amazon's gp3. Reads and writes share one limit, and adjacent
// ones of up to 256 KiB count as one operation. Unlike a cgroup, it also sees the journal and the kernel's write-back.
//
//     cloud-volume IMAGE METER MOUNT_FILE
#define FUSE_USE_VERSION 31
#include <fcntl.h>
#include <fuse3/fuse.h>
#include <math.h>
#include <stdbool.h>
#include <stdio.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

static const size_t OPERATION_BYTES = 256 * 1024;
static const double BYTES_PER_SECOND = 125e6;
static const double MERGE_SECONDS = 0.0002;
// Capacity that was not used lasts this long.
static const double BURST_SECONDS = 0.1;

// The benchmark writes the limit into this file, where 0 means none, and reads the count.
static volatile struct meter { double iops, operations; } *meter;
static int image;

static double now(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec + time.tv_nsec / 1e9;
}

static void wait_for_capacity(bool is_write, off_t offset, size_t bytes) {
  static struct { bool is_write; off_t end; size_t bytes; double ended; } last;
  static double operations_due, bytes_due;
  double began = now(), iops = meter->iops;
  bool is_merged = is_write == last.is_write && offset == last.end && last.bytes + bytes <= OPERATION_BYTES &&
                   began - last.ended < MERGE_SECONDS;
  if (!is_merged) meter->operations++;
  if (iops > 0) {
    operations_due = fmax(operations_due, began - BURST_SECONDS) + (is_merged ? 0 : 1 / iops);
    bytes_due = fmax(bytes_due, began - BURST_SECONDS) + bytes / BYTES_PER_SECOND;
    double seconds = fmax(operations_due, bytes_due) - began;
    if (seconds > 0) usleep(1e6 * seconds);
  }
  last.is_write = is_write;
  last.end = offset + bytes;
  last.bytes = is_merged ? last.bytes + bytes : bytes;
  last.ended = now();
}

static int on_stat(const char *path, struct stat *result, struct fuse_file_info *file) { return fstat(image, result); }

static int on_open(const char *path, struct fuse_file_info *file) {
  file->direct_io = 1;
  return 0;
}

static int on_read(const char *path, char *buffer, size_t bytes, off_t offset, struct fuse_file_info *file) {
  wait_for_capacity(false, offset, bytes);
  return pread(image, buffer, bytes, offset);
}

static int on_write(const char *path, const char *buffer, size_t bytes, off_t offset, struct fuse_file_info *file) {
  wait_for_capacity(true, offset, bytes);
  return pwrite(image, buffer, bytes, offset);
}

int main(int count, char **arguments) {
  image = open(arguments[1], O_RDWR);
  meter = mmap(NULL, sizeof *meter, PROT_READ | PROT_WRITE, MAP_SHARED, open(arguments[2], O_RDWR), 0);
  if (image < 0 || meter == MAP_FAILED) {
    perror("cloud-volume");
    return 1;
  }
  struct fuse_operations operations = { .getattr = on_stat, .open = on_open, .read = on_read, .write = on_write };
  char *single_threaded[] = { arguments[0], "-s", arguments[3] };
  return fuse_main(3, single_threaded, &operations, NULL);
}
