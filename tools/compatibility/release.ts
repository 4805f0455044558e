import { cpSync, globSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { previousReleaseIn } from '@circlet/cluster/testing/earlier-release.ts';
import { atExit } from '@circlet/shared/testing/at-exit.ts';
import manifest from '../../package.json' with { type: 'json' };

export const ROOT: string = join(import.meta.dirname, '../..');

/** What tests start a cluster with. */
const SERVERS = ['cluster/src/testing.ts', 'cluster/src/embedded.ts'];
/** The public modules, and the helper that runs the CLI in a test's process. */
const CLIENTS = [
  'client/src/index.ts',
  'client/src/errors.ts',
  'cli/src/client/client.ts',
  'cli/testing/in-process.ts',
  'reconcile/src/contract.ts',
  ...['express-rate-limit', 'express-session', 'keyv', 'unstorage'].map((name) => `adapters/${name}.ts`),
];

/** Returns where a module of a release up to 0.6.0 is today. */
const todaysPathOf = (path: string): string =>
  path.replace(/^reconcile\/src\//, 'coordinator/src/reconcile/').replace(/^adapters\//, 'client/adapters/');

/** An unpacked release whose entry points lead to today's code. Its tests, helpers and other modules stay as they were. */
export class Release {
  readonly root: string;

  constructor(commit: string) {
    const folder = mkdtempSync(join(tmpdir(), 'circlet-release-'));
    atExit(() => rmSync(folder, { recursive: true }));
    this.root = previousReleaseIn(folder, commit);
    // A test that compiles examples names these by their paths.
    for (const path of ['node_modules/.bin', 'node_modules/@types'])
      symlinkSync(join(ROOT, path), join(this.root, path));
    // Tests up to 0.6.0 do not await `fc.assert` and `fc.sample`, which return promises from fast-check 5 on.
    if (this.read('package.json').includes('"fast-check": "4.'))
      symlinkSync(join(ROOT, 'node_modules/fast-check4'), join(this.root, 'node_modules/fast-check'));
    this.#redirect(SERVERS);
  }

  useTodaysClients(): void {
    this.#redirect(CLIENTS);
    rmSync(join(this.root, 'cli/bin/circlet.mjs'));
    symlinkSync(join(ROOT, 'cli/bin/circlet.mjs'), join(this.root, 'cli/bin/circlet.mjs'));
    // The release's tests expect `--version` to print that of their own manifest.
    const own = JSON.parse(this.read('package.json')) as object;
    writeFileSync(join(this.root, 'package.json'), JSON.stringify({ ...own, version: manifest.version }));
    const sources = ['clients/python/{circlet,pyproject.toml}', 'clients/go/{*.go,go.mod}'];
    for (const path of this.files(...sources)) rmSync(join(this.root, path), { recursive: true });
    for (const path of globSync(sources, { cwd: ROOT }))
      cpSync(join(ROOT, path), join(this.root, path), { recursive: true });
  }

  /** One test of vitest runs all those in Python, so its filter cannot leave out one of them. */
  leaveOutPythonTest(name: string): void {
    for (const path of this.files('clients/python/testing/*.py'))
      writeFileSync(join(this.root, path), this.read(path).replace(`def ${name}(`, `def left_out_${name}(`));
  }

  files(...patterns: string[]): string[] {
    return globSync(patterns, { cwd: this.root }).toSorted();
  }

  read(path: string): string {
    return readFileSync(join(this.root, path), 'utf8');
  }

  /** A test is about a non-public module if it mocks one, or imports the one of its own name and never runs the CLI. */
  isOfPublicCode(test: string): boolean {
    const text = this.read(test);
    const module = test.replace(/(\.long|\.integration)?\.test\.ts$/, '.ts');
    if (/vi\.mock\(|spyOn\(\w+\.prototype/.test(text)) return false;
    return (
      !text.includes(`'./${basename(module)}'`) || CLIENTS.includes(module) || /(call|run)Cli/.test(text)
    );
  }

  #redirect(modules: readonly string[]): void {
    for (const path of modules) {
      const todays = JSON.stringify(join(ROOT, todaysPathOf(path)));
      const ofDefault = /^export default/m.test(this.read(path))
        ? `export { default } from ${todays};\n`
        : '';
      writeFileSync(join(this.root, path), `export * from ${todays};\n${ofDefault}`);
    }
  }
}
