import type { SeedRange } from './seed-range.ts';
import type { SeedResult } from './seed-result.ts';

/** A command to a worker: run a chunk, or start no more seeds of the current one. */
export type WorkerCommand = ({ readonly kind: 'run' } & SeedRange) | { readonly kind: 'stop' };

/** A message from a worker: the result of a seed, in chunk order, or that it is ready for a chunk. */
export type WorkerReport =
  { readonly kind: 'result'; readonly result: SeedResult } | { readonly kind: 'idle' };
