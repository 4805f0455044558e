import { expect, it } from 'vitest';
import manifest from '../../../package.json' with { type: 'json' };
import { BINARIES, locked, ROCKSDB } from './rocksdb.ts';

// npm skips an optional package whose engines exclude the Node that runs npm, although the code runs on a newer one.
it('package-lock.json gives the binaries of rocksdb no "engines", so that "npm ci" installs them on Node 20', () => {
  expect(BINARIES).toContain(`${ROCKSDB}-linux-x64-glibc`);
  expect(BINARIES.filter((name) => locked(name).engines !== undefined)).toEqual([]);
});

it("every peer is optional and of any version, so that installing the package leaves a project's libraries alone", () => {
  for (const [name, range] of Object.entries(manifest.peerDependencies))
    expect([name, range, Reflect.get(manifest.peerDependenciesMeta, name)]).toEqual([
      name,
      '*',
      { optional: true },
    ]);
  expect(manifest).not.toHaveProperty('dependencies');
});
