import { fileURLToPath } from 'node:url';
import { type Mutant, MUTANTS, type Patch } from './mutants.ts';

/** Returns the mutated source of a file, or undefined if the mutant leaves that file alone. */
export type Mutate = (path: string, read: () => string) => string | undefined;

export function mutatorOf(name: string | undefined): Mutate {
  const mutant = MUTANTS.find((each) => each.name === name);
  if (mutant === undefined) throw new Error(`there is no mutant "${name}"`);
  const byPath = editsByPath(mutant);
  return (path, read) =>
    byPath.get(path)?.reduce((text, { from, to }) => text.replace(from, () => to), read());
}

export function editsByPath(mutant: Mutant): ReadonlyMap<string, readonly Patch[]> {
  return Map.groupBy([mutant, ...(mutant.and ?? [])], ({ file }) =>
    fileURLToPath(new URL(`../../../${file}`, import.meta.url)),
  );
}
