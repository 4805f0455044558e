import { existsSync, readFileSync } from 'node:fs';
import { build, type Plugin } from 'rolldown';
import { external } from './bundle.ts';

/**
 * Writes a CommonJS copy beside a compiled module, for loaders that cannot `require` an ES module, such as Jest's.
 * Node and bundlers match the conditions `module-sync` and `module` first, so their `require` and `import` share one
 * copy of each class.
 */
export async function writeCommonJs(path: string, packages: readonly string[]): Promise<void> {
  await build({
    input: path,
    platform: 'node',
    plugins: [external(packages), SOURCE_MAPS],
    onLog: (level, log, report) => report(level === 'warn' ? 'error' : level, log),
    output: {
      file: path.replace(/\.js$/, '.cjs'),
      format: 'cjs',
      exports: 'named',
      esModule: true,
      strict: true,
      sourcemap: true,
    },
  });
}

/** Makes the copy's source map lead to the sources, and not to the compiled module. */
const SOURCE_MAPS: Plugin = {
  name: 'source-maps',
  load: (id) =>
    existsSync(`${id}.map`)
      ? { code: readFileSync(id, 'utf8'), map: readFileSync(`${id}.map`, 'utf8') }
      : null,
};
