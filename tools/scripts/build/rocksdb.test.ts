import { expect, it } from 'vitest';
import manifest from '../../../package.json' with { type: 'json' };
import { BINARIES, locked, ROCKSDB } from './rocksdb.ts';

// npm skips an optional package whose engines exclude the Node that runs npm, although the code runs on a newer one.
it('package-lock.json gives the binaries of rocksdb no "engines", so that "npm ci" installs them on Node 20', () => {
  expect(BINARIES).toContain(`${ROCKSDB}-linux-x64-glibc`);
  expect(BINARIES.filter((name) => locked(name).engines !== undefined)).toEqual([]);
});

it("the package's optional peer is the version of rocksdb's library that the tests run on", () => {
  expect(manifest.peerDependencies[ROCKSDB]).toBe(locked(ROCKSDB).version);
  expect(manifest.peerDependenciesMeta[ROCKSDB]).toEqual({ optional: true });
});
