import coordinator from './data/coordinator.json' with { type: 'json' };
import shared from './data/shared.json' with { type: 'json' };
import storage from './data/storage.json' with { type: 'json' };

/**
 * A deliberate protocol bug: a text replacement in a production source file. `inject.ts` applies it while the
 * file is loaded, so the file on disk never changes. If the simulator cannot detect a mutant, it does not
 * check the property that the mutant breaks.
 */
export interface Mutant extends Patch {
  readonly name: string;
  /** The rule, design principle or invariant that the mutant breaks, and how. */
  readonly breaks: string;
  /** Further replacements, for when another mechanism or an assertion would mask the first. */
  readonly and?: readonly Patch[];
  /** Why those are needed, if that is not obvious. */
  readonly note?: string;
  /** For a bug that needs a rarer interleaving than the seeds reach: the test that fails with it. */
  readonly killedBy?: NamedTest;
}

export interface Patch {
  readonly file: string;
  /** The text to replace, which occurs exactly once in the file. */
  readonly from: string;
  readonly to: string;
}

export interface NamedTest {
  readonly file: string;
  readonly title: string;
}

/** Each workspace has a file of mutants, in the order of the source files that they change. */
export const MUTANTS: readonly Mutant[] = [...shared, ...coordinator, ...storage];
