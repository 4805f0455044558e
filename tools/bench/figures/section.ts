import type { Samples } from '../runner/rounds.ts';

/** One measurement of docs/performance.md. It is the unit in which a run resumes. */
export interface Section {
  readonly name: string;
  measure(): Promise<Samples>;
  /** Markdown tables, by the names of their places on the page. */
  tables(samples: Samples): Readonly<Record<string, string>>;
  /** An SVG picture, which is saved under the section's name. */
  readonly chart?: (samples: Samples) => string;
}
