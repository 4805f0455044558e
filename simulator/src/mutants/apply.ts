import { fileURLToPath } from 'node:url';
import { MUTANTS } from './mutants.ts';

/** Returns the mutated source of a file, or undefined if the mutant leaves that file alone. */
export type Mutate = (path: string, read: () => string) => string | undefined;

export function mutatorOf(name: string | undefined): Mutate {
  const mutant = MUTANTS.find((each) => each.name === name);
  if (mutant === undefined) throw new Error(`there is no mutant "${name}"`);
  const edits = [mutant, mutant.and ?? []].flat();
  const byPath = Map.groupBy(edits, ({ file }) =>
    fileURLToPath(new URL(`../../../${file}`, import.meta.url)),
  );
  return (path, read) =>
    byPath.get(path)?.reduce((text, { from, to }) => text.replace(from, () => to), read());
}
