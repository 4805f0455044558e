/**
 * The property that a run violated: `I1` to `I22` are the numbered invariants of docs/internals/protocol.md.
 */
export type Invariant =
  | 'I1'
  | 'I2'
  | 'I3'
  | 'I4'
  | 'I5'
  | 'I6'
  | 'I7'
  | 'I8'
  | 'I9'
  | 'I10'
  | 'I11'
  | 'I12'
  | 'I13'
  | 'I14'
  | 'I15'
  | 'I16'
  | 'I17'
  | 'I18'
  | 'I19'
  | 'I20'
  | 'I21'
  | 'I22'
  /** A guarantee of the bucket properties: `lww`, a TTL, or that a change takes effect in time. */
  | 'bucket'
  /** A node's counts of live keys differ from its rows. */
  | 'usage'
  /** One event of a node read or wrote without a bound, which would stall a large store. */
  | 'bounded'
  /** A request got no response or failed without cause, or the cluster did not recover. */
  | 'liveness'
  /** A state machine hit an internal error, or raised an alarm without cause. */
  | 'sound'
  /** The run proved nothing: too few operations succeeded, or no fault took effect. */
  | 'vacuous'
  /** The run could not be finished in the real time that it is given, so it proves nothing either way. */
  | 'unfinished';

export interface Violation {
  readonly invariant: Invariant;
  readonly atMs: number;
  /** A one-line description. */
  readonly what: string;
}
