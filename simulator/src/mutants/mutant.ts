/**
 * A deliberate protocol bug: a text replacement in a production source file. `inject.ts` applies it while the
 * file is loaded, so the file on disk never changes. If the simulator cannot detect a mutant, it does not
 * check the property that the mutant breaks.
 */
export interface Mutant {
  readonly name: string;
  /** The rule, design principle or invariant that the mutant breaks, and how. */
  readonly breaks: string;
  readonly file: string;
  /** The text to replace, which occurs exactly once in the file. */
  readonly from: string;
  readonly to: string;
  /** Further replacements, for when another mechanism would mask the first. */
  readonly and?: Patch | readonly Patch[];
  /** For a bug that needs a rarer interleaving than the seeds reach: the test that fails with it. */
  readonly killedBy?: NamedTest;
}

export interface NamedTest {
  readonly file: string;
  readonly title: string;
}

export type Patch = Pick<Mutant, 'file' | 'from' | 'to'>;

/** Switches off the assertion with this message. A mutant that it stopped would show nothing about the simulator's checks. */
export function withoutAssertion(message: string): Patch {
  return {
    file: 'shared/src/assert.ts',
    from: '!condition)',
    to: `message !== ${JSON.stringify(message)} && !condition)`,
  };
}
