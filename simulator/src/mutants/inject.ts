import { readFileSync } from 'node:fs';
import { registerHooks } from 'node:module';
import { fileURLToPath } from 'node:url';
import { mutatorOf } from './apply.ts';

/**
 * A preload (`node --import .../inject.ts`) that applies the mutant named by CIRCLET_MUTANT to source files
 * as they are loaded. vitest.config.ts does the same for tests.
 */
const mutate = mutatorOf(process.env['CIRCLET_MUTANT']);

registerHooks({
  load: (url, context, next) => {
    const path = url.startsWith('file:') ? fileURLToPath(url) : url;
    const source = mutate(path, () => readFileSync(path, 'utf8'));
    return source === undefined
      ? next(url, context)
      : { format: 'module-typescript', source, shortCircuit: true };
  },
});
