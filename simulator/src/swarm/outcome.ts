import type { Violation } from '../checks/violation.ts';
import type { FaultName } from './plan.ts';

/**
 * The result of running a plan. The same plan on the same code gives the same outcome, including the trace.
 */
export interface Outcome {
  readonly seed: number;
  /** A hash of every event, as 16 hex digits. */
  readonly trace: string;
  readonly violations: readonly Violation[];
  /** The number of operations that clients began. */
  readonly operations: number;
  /** How many of those succeeded. */
  readonly succeeded: number;
  /** The number of responses of each kind. */
  readonly answered: Readonly<Record<string, number>>;
  /** Faults that took effect, by kind. */
  readonly faults: Readonly<Partial<Record<FaultName | 'remove', number>>>;
  readonly virtualMs: number;
  /** The virtual time from the end of all faults until all owners were equal. */
  readonly convergedMs: number;
  /** Acknowledged writes that are absent at the end, superseded only by writes of unknown outcome. */
  readonly excusedByUnknown: number;
  /** The number of atomic keys that were checked to the end, and of those with each excuse. */
  readonly atomicKeys?: Readonly<Record<string, number>>;
}
