import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { ROOT } from './bundle.ts';

/** An import or a re-export, outside comments. */
const IMPORT = /(?<!^\s*\/?\*.*)(from |import\()['"]([^'"]+)['"]/gm;

interface Entry {
  readonly source: string;
  /** Where its declarations go, within `outDir`. */
  readonly folder: string;
  /** The packages that its users have installed. */
  readonly packages: readonly string[];
  /** The names under which its users have installed some of its imports. */
  readonly renamed?: Readonly<Record<string, string>>;
}

/**
 * Writes the declarations of each entry with those that it imports. Apart from `packages`, they may import nothing from outside
 * the entry's folder, since neither the other workspaces' types nor any library are installed with the package.
 */
export function writeDeclarations(entries: readonly Entry[], outDir: string): void {
  const emitted = mkdtempSync(join(tmpdir(), 'circlet-types-'));
  try {
    emit(
      entries.map(({ source }) => source),
      emitted,
    );
    for (const entry of entries)
      copyReachable(join(emitted, dirname(entry.source)), join(outDir, entry.folder), entry);
  } finally {
    rmSync(emitted, { recursive: true, force: true });
  }
}

function copyReachable(from: string, to: string, { source: entry, packages, renamed = {} }: Entry): void {
  const sources = new Set([basename(entry)]);
  for (const source of sources) {
    const path = source.replace(/\.ts$/, '.d.ts');
    const text = readFileSync(join(from, path), 'utf8').replace(
      IMPORT,
      (unchanged, before: string, imported: string) => {
        if (packages.includes(imported)) return unchanged;
        if (imported in renamed) return `${before}'${renamed[imported]}'`;
        const next = join(dirname(source), imported);
        if (!imported.startsWith('.') || next.startsWith('..'))
          throw new Error(`the public types of ${source} import ${imported}`);
        sources.add(next);
        return `${before}'${imported.replace(/\.ts$/, '.js')}'`;
      },
    );
    mkdirSync(dirname(join(to, path)), { recursive: true });
    writeFileSync(join(to, path), text);
  }
}

function emit(entries: readonly string[], outDir: string): void {
  const project = {
    extends: join(ROOT, 'tsconfig.base.json'),
    files: entries.map((entry) => join(ROOT, entry)),
    compilerOptions: {
      noEmit: false,
      noCheck: true,
      declaration: true,
      emitDeclarationOnly: true,
      rootDir: ROOT,
      typeRoots: [join(ROOT, 'node_modules/@types')],
      outDir,
    },
  };
  writeFileSync(join(outDir, 'tsconfig.json'), JSON.stringify(project));
  // With threads, tsc may first reach a file of the client through an adapter's import of the package, and not emit it.
  const args = [join(ROOT, 'node_modules/typescript/bin/tsc'), '-p', outDir, '--singleThreaded'];
  execFileSync(process.execPath, args, { stdio: ['ignore', 2, 2] });
}
