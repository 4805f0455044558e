/** The JSON of the routes under `/dev`. Only `circlet dev` serves them, for the console, and they may change. */

/** Every request needs this header, which a form cannot send. */
export const DEV_HEADER = 'circlet-dev';

/** The console's "Break it" page writes these keys, and `/dev/replicas` shows each replica's copies of them. */
export const DEMO_BUCKET = 'break-it';
export const DEMO_CART = 'cart';
export const DEMO_COUNTERS: readonly string[] = Array.from({ length: 24 }, (_, i) => `key-${i + 1}`);

/** A replica that is `cut-off` runs, but the bus drops every frame to and from it. The frames of a `slow` one are delayed. */
export const REPLICA_STATES = ['running', 'stopped', 'cut-off', 'slow'] as const;
export const SLOW_REPLICA_MS = 300;
export type ReplicaState = (typeof REPLICA_STATES)[number];

export interface DevCluster {
  readonly replicas: readonly DevReplica[];
  /** The name of the replica that can be added and removed, whether or not it exists. */
  readonly extraReplica: string;
  readonly isMoving: boolean;
}

export interface DevReplica {
  readonly name: string;
  readonly state: ReplicaState;
  readonly membership: 'none' | 'joining' | 'active' | 'leaving' | 'refilling';
  /** Whether the coordinator sends it requests. This lags behind `state`. */
  readonly isUsable: boolean;
  /** Whether the coordinator has found it slow. */
  readonly isCalledSlow: boolean;
  /** The hints that it holds, of all buckets. */
  readonly hints: readonly { readonly target: string; readonly keys: number }[];
  /** By demo key. A key that the replica neither owns nor stores is left out. */
  readonly copies: Readonly<Record<string, DevCopy>>;
}

export interface DevCopy {
  readonly isHint: boolean;
  /** Another replica has a write that this copy lacks. */
  readonly isStale: boolean;
  /** Another replica has a write that this copy lacks, and lacks one that this copy has. */
  readonly isDiverged: boolean;
  /** The beginning of each live sibling, as text. */
  readonly values: readonly string[];
}

/** The ids of the console's own traces begin with this, so that the list of traces can leave them out. */
export const CONSOLE_TRACE_PREFIX = 'c0501e00';

export const SPAN_KINDS = ['unspecified', 'internal', 'server', 'client', 'producer', 'consumer'] as const;

export interface TraceSpan {
  readonly traceId: string;
  readonly spanId: string;
  readonly parentSpanId: string | undefined;
  readonly name: string;
  readonly kind: (typeof SPAN_KINDS)[number];
  readonly service: string;
  readonly instance: string;
  /** Milliseconds since 1970, with fractions. */
  readonly startMs: number;
  readonly endMs: number;
  readonly attributes: Readonly<Record<string, unknown>>;
  readonly events: readonly { readonly name: string; readonly atMs: number }[];
  /** The ids of the traces that caused this span. */
  readonly links: readonly string[];
  /** The status message, if the span failed. */
  readonly error: string | undefined;
  /** The span has not ended, and `endMs` is the present. */
  readonly isOpen?: true;
}

/** A trace, described by its root span. */
export interface TraceSummary {
  readonly id: string;
  readonly name: string;
  /** The buckets that the request named. A batch can have several. */
  readonly buckets: readonly string[];
  readonly startMs: number;
  readonly durationMs: number;
  /** The HTTP status, or null for background work. */
  readonly status: number | null;
  /** The code of the problem that the request got. */
  readonly problem: string | undefined;
  readonly spans: number;
  readonly failedSpans: number;
  readonly hasHint: boolean;
  readonly isDegraded: boolean;
}

export interface TraceList {
  /** Newest first. */
  readonly traces: readonly TraceSummary[];
  /** The number of older matches that were left out. */
  readonly omitted: number;
}

export interface TraceDetail {
  /** Null if the trace is not in memory. */
  readonly summary: TraceSummary | null;
  readonly spans: readonly TraceSpan[];
  /** The traces that this one caused, such as the handoff of its hint. */
  readonly effects: readonly TraceSummary[];
}
