// Runs a program, and fails those of its system calls on files that the program itself asks for:
//
//     fail-calls PROGRAM [ARGUMENT...]
//
// The program calls access("/fail-calls/N/ERRNO/LASTING/DIRECTORY"). From then on, the calls of all its threads on files
// below DIRECTORY are counted, and the Nth fails with ERRNO. If LASTING is 1, that call goes on failing for that file.
// The first failure is printed as "failed CALL PATH", and the next such access() then fails too. strace cannot do this,
// because it counts each thread alone.
#define _GNU_SOURCE
#include <fcntl.h>
#include <limits.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <pthread.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <sys/wait.h>
#include <unistd.h>

#define ON_DESCRIPTOR(name) {SYS_##name, #name, -1}
#define ON_PATH(name, argument) {SYS_##name, #name, argument}
static const struct call {
  int number;
  const char *name;
  int path_argument;
} CALLS[] = {
    ON_PATH(openat, 1), ON_PATH(statx, 1), ON_PATH(newfstatat, 1), ON_PATH(faccessat, 1), ON_PATH(faccessat2, 1),
    ON_PATH(mkdirat, 1), ON_PATH(unlinkat, 1), ON_PATH(renameat2, 1), ON_PATH(readlinkat, 1), ON_PATH(statfs, 0),
#ifdef SYS_open
    ON_PATH(open, 0), ON_PATH(stat, 0), ON_PATH(lstat, 0), ON_PATH(access, 0), ON_PATH(mkdir, 0), ON_PATH(unlink, 0),
    ON_PATH(rename, 0), ON_PATH(readlink, 0),
#endif
    ON_DESCRIPTOR(read), {SYS_pread64, "read", -1}, ON_DESCRIPTOR(write), {SYS_pwrite64, "write", -1}, ON_DESCRIPTOR(fstat),
    ON_DESCRIPTOR(getdents64), ON_DESCRIPTOR(fsync), ON_DESCRIPTOR(fdatasync), ON_DESCRIPTOR(ftruncate),
    ON_DESCRIPTOR(fallocate), ON_DESCRIPTOR(fcntl), ON_DESCRIPTOR(fstatfs), ON_DESCRIPTOR(readahead),
};
#define CALL_COUNT (sizeof CALLS / sizeof *CALLS)

static char directory[PATH_MAX], failed_path[PATH_MAX];
static const struct call *failed_call;
static int left, error_number, is_lasting;

static void find_path(const struct seccomp_notif *request, const struct call *call, char *path) {
  if (call->path_argument >= 0) {
    struct iovec to = {path, PATH_MAX - 1}, from = {(void *)request->data.args[call->path_argument], PATH_MAX - 1};
    process_vm_readv(request->pid, &to, 1, &from, 1, 0);
  }
  if (*path != 0) return;
  char link[64];
  snprintf(link, sizeof link, "/proc/%d/fd/%d", request->pid, (int)request->data.args[0]);
  ssize_t length = readlink(link, path, PATH_MAX - 1);
  path[length < 0 ? 0 : length] = 0;
}

static int fails(const struct seccomp_notif *request) {
  const struct call *call = CALLS;
  while (call->number != request->data.nr) call++;
  char path[PATH_MAX] = "";
  find_path(request, call, path);
  if (sscanf(path, "/fail-calls/%d/%d/%d%s", &left, &error_number, &is_lasting, directory) == 4) {
    int has_failed = failed_call != NULL;
    failed_call = NULL;
    return has_failed;
  }
  if (*directory == 0 || strncmp(path, directory, strlen(directory)) != 0) return 0;
  if (--left != 0) return is_lasting && failed_call != NULL && strcmp(call->name, failed_call->name) == 0 && strcmp(path, failed_path) == 0;
  failed_call = call;
  strcpy(failed_path, path);
  dprintf(1, "failed %s %s\n", call->name, path);
  return 1;
}

static void *supervise(void *pipe_end) {
  int listener;
  if (read(*(int *)pipe_end, &listener, sizeof listener) != sizeof listener) exit(2);
  for (;;) {
    struct seccomp_notif request = {0};
    if (ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &request) != 0) continue;
    struct seccomp_notif_resp response = {.id = request.id};
    if (fails(&request)) response.error = -error_number;
    else response.flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE;
    ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &response);
  }
}

int main(int count, char **words) {
  int ends[2];
  pthread_t supervisor;
  // The filter applies only to this thread and its children, so the supervisor must exist before it.
  if (count < 2 || pipe(ends) != 0 || pthread_create(&supervisor, NULL, supervise, ends) != 0) return 2;
  struct sock_filter rules[CALL_COUNT + 3] = {BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr))};
  for (size_t i = 0; i < CALL_COUNT; i++)
    rules[1 + i] = (struct sock_filter)BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, CALLS[i].number, CALL_COUNT - i, 0);
  rules[CALL_COUNT + 1] = (struct sock_filter)BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW);
  rules[CALL_COUNT + 2] = (struct sock_filter)BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF);
  struct sock_fprog filter = {CALL_COUNT + 3, rules};
  prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
  int listener = syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_NEW_LISTENER, &filter);
  if (listener < 0) return perror("seccomp"), 2;
  // `write` would wait for the supervisor.
  if (writev(ends[1], &(struct iovec){&listener, sizeof listener}, 1) < 0) return 2;
  pid_t child = fork();
  if (child == 0) execvp(words[1], words + 1), _exit(127);
  int status;
  waitpid(child, &status, 0);
  return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}
