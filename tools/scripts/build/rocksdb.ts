import { cpSync, existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { must } from '@circlet/shared/assert.ts';
import { ROOT } from './bundle.ts';
import { NOTICES, noticesOf } from './notices.ts';

/** The library of `--engine rocksdb`. It has a binary for each platform, so it lies beside the bundle. */
export const ROCKSDB = '@harperfast/rocksdb-js';

interface Locked {
  readonly version: string;
  readonly engines?: object;
  readonly dependencies?: Readonly<Record<string, string>>;
  readonly optionalDependencies?: Readonly<Record<string, string>>;
}

const lock = JSON.parse(readFileSync(join(ROOT, 'package-lock.json'), 'utf8')) as {
  readonly packages: Readonly<Record<string, Locked>>;
};

export function locked(name: string): Locked {
  return must(lock.packages[`node_modules/${name}`], `${name} in package-lock.json`);
}

/** The packages that hold the library's binaries. */
export const BINARIES = Object.keys(locked(ROCKSDB).optionalDependencies ?? {});

/**
 * Writes what a copy of dist/ needs for the engine into `folder`: node_modules, and the notices with its packages
 * added. `binaries` maps the names of binary packages to the directories that hold them.
 */
export function addRocksdb(folder: string, binaries: Readonly<Record<string, string>>): void {
  const packages = { ...installed(withDependencies(ROCKSDB)), ...binaries };
  const copies = Object.entries(packages).map(([name, source]) => {
    const copy = join(folder, 'node_modules', name);
    cpSync(source, copy, { recursive: true });
    return copy;
  });
  const { rocksdb } = JSON.parse(
    readFileSync(join(ROOT, 'node_modules', ROCKSDB, 'package.json'), 'utf8'),
  ) as {
    readonly rocksdb: { readonly version: string };
  };
  const heading = `The rocksdb engine uses the following libraries. Their binary contains RocksDB ${rocksdb.version} (Apache-2.0).`;
  const bundled = readFileSync(join(ROOT, 'dist', NOTICES), 'utf8');
  // The binary's package has no licence texts.
  const linked = readFileSync(join(import.meta.dirname, 'rocksdb-notices.txt'), 'utf8');
  writeFileSync(join(folder, NOTICES), [bundled, noticesOf(copies, heading), linked].join('\n'));
}

/** Leaves out optional dependencies: the binaries, and an accelerator for an encoding that the engine does not use. */
function withDependencies(name: string): readonly string[] {
  return [name, ...Object.keys(locked(name).dependencies ?? {}).flatMap(withDependencies)];
}

function installed(names: readonly string[]): Record<string, string> {
  return Object.fromEntries(names.map((name) => [name, join(ROOT, 'node_modules', name)]));
}

// The storage image is built on its own platform, so npm has chosen the binary.
if (import.meta.main) {
  const here = BINARIES.filter((name) => existsSync(join(ROOT, 'node_modules', name)));
  if (here.length === 0) throw new Error(`npm has installed no binary of ${ROCKSDB}`);
  addRocksdb(resolve(must(process.argv[2], 'a folder')), installed(here));
}
