import manifest from '../../package.json' with { type: 'json' };
import type { DurableEngine } from '../engines/durable/durable-engine.ts';
import { StoreUnusable } from '../engines/errors.ts';
import { DiskFull, isCorruption } from './errors.ts';
import { ROCKSDB_FILES } from './store-files.ts';

const LIBRARY = '@harperfast/rocksdb-js';

export const ROCKSDB: DurableEngine = {
  name: 'rocksdb',
  files: ROCKSDB_FILES,
  // Up to four memtables of 16 MiB.
  buffersKiB: 64 * 1024,
  isCorruption,
  isDiskFull: (error) => error instanceof DiskFull,
  isLibraryError: (error) => error instanceof DiskFull || error instanceof StoreUnusable,
  async load() {
    await import('./database.ts').catch((error: unknown) => {
      throw new StoreUnusable(installAdvice(error), { cause: error });
    });
    const { rocksEngine } = await import('./rocks-engine.ts');
    const { RocksStore } = await import('./rocks-store.ts');
    const { salvage } = await import('./salvage.ts');
    return { forNode: rocksEngine, rescue: salvage, openStore: (options) => new RocksStore(options) };
  },
};

function installAdvice(error: unknown): string {
  const [reason] = String(error instanceof Error ? error.message : error).split('\n');
  if (error instanceof Error && 'code' in error && error.code === 'ERR_DLOPEN_FAILED')
    return `the rocksdb engine's library is installed, but this system cannot load it. See docs/install.md (${reason})`;
  const version = manifest.dependencies[LIBRARY];
  // On Node 20, npm leaves out the binary unless it is named. Saved as a range, it could get ahead of the library.
  const binary = `${LIBRARY}-${process.platform}-${process.arch}${process.platform === 'linux' ? libc() : ''}`;
  return `the rocksdb engine needs its library. Run "npm install --save-exact ${LIBRARY}@${version} ${binary}@${version}" where circlet is installed (${reason})`;
}

function libc(): string {
  const { header } = process.report.getReport() as { header: { glibcVersionRuntime?: string } };
  return header.glibcVersionRuntime === undefined ? '-musl' : '-glibc';
}
