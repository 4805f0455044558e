import { execFileSync } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { atExit } from '@circlet/shared/testing/at-exit.ts';

const SIZE = '6G';
/** A cloud's volume has no cache to flush, and takes 256 KiB in one request. */
const QUEUE = { write_cache: 'write through', max_sectors_kb: '256', read_ahead_kb: '128' };

const run = (program: string, ...args: readonly string[]) =>
  execFileSync(program, args, { encoding: 'utf8', stdio: ['ignore', 'pipe', 'pipe'] }).trim();

/** Gives data directories a file system each, on a device of `cloud-volume.c`. It needs root, a C compiler and libfuse3. */
export class CloudVolumes {
  private readonly folder = mkdtempSync(join(tmpdir(), 'circlet-volumes-'));
  private readonly mounts: string[] = [];
  private readonly undo = new DisposableStack();
  private readonly cancelCleanUp = atExit(() => this.undo.dispose());

  constructor() {
    this.undo.defer(() => rmSync(this.folder, { recursive: true }));
    const source = join(import.meta.dirname, 'cloud-volume.c');
    try {
      run('cc', '-O1', '-D_FILE_OFFSET_BITS=64', '-o', this.program, source, '-lfuse3', '-lm');
    } catch (cause) {
      throw new Error('a volume needs a C compiler and libfuse3 (Debian: gcc fuse3 libfuse3-dev)', { cause });
    }
  }

  /** Moves the directory of a stopped process to a new volume, and leaves a link in its place. */
  moveIn(dataDir: string): void {
    const moved = join(this.mount(), 'data');
    cpSync(dataDir, moved, { recursive: true });
    run('sync', '-f', moved);
    rmSync(dataDir, { recursive: true });
    symlinkSync(moved, dataDir);
  }

  /** Sets the limit of each volume. 0 lifts it. */
  limit(iops: number): void {
    for (const mount of this.mounts) writeFileSync(`${mount}.meter`, Float64Array.of(iops), { flag: 'r+' });
  }

  /** The reads and writes of all volumes so far. */
  get operations(): number {
    return this.mounts.reduce((sum, mount) => sum + readFileSync(`${mount}.meter`).readDoubleLE(8), 0);
  }

  /** Reads all their files into the page cache, from which some kernels drop idle pages even with memory to spare. */
  load(): void {
    for (const mount of this.mounts)
      run('find', mount, '-ignore_readdir_race', '-type', 'f', '-exec', 'cksum', '{}', ';');
  }

  /** Empties their page caches. */
  evict(): void {
    const drop = ['dd', 'if={}', 'iflag=nocache', 'count=0', 'status=none', ';'];
    for (const mount of this.mounts) {
      run('sync', '-f', mount);
      run('find', mount, '-ignore_readdir_race', '-type', 'f', '-exec', ...drop);
    }
  }

  [Symbol.dispose](): void {
    this.cancelCleanUp();
    this.undo.dispose();
  }

  private get program(): string {
    return join(this.folder, 'cloud-volume');
  }

  private mount(): string {
    const mount = join(this.folder, `${this.mounts.length}`);
    const [image, file] = [`${mount}.image`, `${mount}.fuse`];
    run(
      'mkfs.ext4',
      '-q',
      '-N',
      '8192',
      '-E',
      'lazy_itable_init=0,lazy_journal_init=1,nodiscard',
      image,
      SIZE,
    );
    writeFileSync(`${mount}.meter`, new Float64Array(2));
    writeFileSync(file, '');
    run(this.program, image, `${mount}.meter`, file);
    this.undo.defer(() => run('umount', '--lazy', file));
    const device = run('losetup', '--find', '--show', file);
    this.undo.defer(() => run('losetup', '--detach', device));
    for (const [name, value] of Object.entries(QUEUE)) {
      const setting = join('/sys/block', basename(device), 'queue', name);
      const before = readFileSync(setting);
      writeFileSync(setting, value);
      this.undo.defer(() => writeFileSync(setting, before));
    }
    mkdirSync(mount);
    run('mount', device, mount);
    this.undo.defer(() => run('umount', '--lazy', mount));
    this.mounts.push(mount);
    return mount;
  }
}
