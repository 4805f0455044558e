import { readFileSync } from 'node:fs';
import { registerHooks } from 'node:module';
import { MUTANTS } from './mutants.ts';

/**
 * A preload (`node --import .../inject.ts`) that applies the mutant named by CIRCLET_MUTANT to source files
 * as they are loaded.
 */
const wanted = process.env['CIRCLET_MUTANT'];
const mutant = MUTANTS.find(({ name }) => name === wanted);
if (mutant === undefined) throw new Error(`there is no mutant "${wanted}"`);
const edits = [mutant, mutant.and ?? []]
  .flat()
  .map((edit) => ({ ...edit, url: new URL(`../../../${edit.file}`, import.meta.url).href }));

registerHooks({
  load: (url, context, next) => {
    const fileEdits = edits.filter((edit) => edit.url === url);
    if (fileEdits.length === 0) return next(url, context);
    const source = fileEdits.reduce(
      (text, { from, to }) => text.replace(from, () => to),
      readFileSync(new URL(url), 'utf8'),
    );
    return { format: 'module-typescript', source, shortCircuit: true };
  },
});
