import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { ROOT } from './bundle.ts';

const IMPORT = /(from |import\()(['"])([^'"]+)\2/g;

/** The declaration files that the entries reach, by their path in the repository. They may import no package: none is installed with ours. */
export function declarationsOf(entries: readonly string[]): ReadonlyMap<string, string> {
  const emitted = mkdtempSync(join(tmpdir(), 'circlet-types-'));
  try {
    emit(entries, emitted);
    const files = new Map<string, string>();
    const sources = new Set(entries);
    for (const source of sources) {
      const path = source.replace(/\.ts$/, '.d.ts');
      const text = readFileSync(join(emitted, path), 'utf8').replace(/^.*$/gm, (line) =>
        /^\s*(\/\*|\*)/.test(line)
          ? line
          : line.replace(IMPORT, (_, keyword: string, __, imported: string) => {
              if (!imported.startsWith('.'))
                throw new Error(`the public types of ${source} import ${imported}`);
              sources.add(join(dirname(source), imported));
              return `${keyword}'${imported.replace(/\.ts$/, '.js')}'`;
            }),
      );
      files.set(path, text);
    }
    return files;
  } finally {
    rmSync(emitted, { recursive: true, force: true });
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
  execFileSync(process.execPath, [join(ROOT, 'node_modules/typescript/bin/tsc'), '-p', outDir], {
    stdio: ['ignore', 2, 2],
  });
}

export function writeAll(files: Iterable<readonly [string, string]>, directory: string): void {
  for (const [path, text] of files) {
    mkdirSync(dirname(join(directory, path)), { recursive: true });
    writeFileSync(join(directory, path), text);
  }
}
