import { readFileSync } from 'node:fs';
import module from 'node:module';

const ES_SYNTAX = /^\s*(?:export\s|import\s+[^(])/m;

/**
 * Makes Node load a `.ts` or `.js` file that uses `import` or `export` as an ES module, whatever the nearest
 * package.json says. `npm init` writes `"type": "commonjs"`, and a reconciler in such a project would be a
 * syntax error. Deno and Bun need no help.
 */
export function loadAsEsModules(): void {
  if (process.versions['deno'] !== undefined || process.versions['bun'] !== undefined) return;
  module.registerHooks({
    resolve(specifier, context, next) {
      const resolved = next(specifier, context);
      const { url } = resolved;
      const isOwn = /^file:.*\.[jt]s$/.test(url) && !url.includes('/node_modules/');
      if (!isOwn || !ES_SYNTAX.test(readFileSync(new URL(url), 'utf8'))) return resolved;
      return { ...resolved, format: url.endsWith('.ts') ? 'module-typescript' : 'module' };
    },
  });
}
