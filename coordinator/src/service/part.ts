import type { Body } from '../core/request/body.ts';

export type Expiry = Pick<Part, 'ttlSeconds' | 'expiresAtMs'>;

/** One sibling, or the merged value, as a client sees it. */
export interface Part extends Body {
  readonly etag: string;
  readonly deleted: boolean;
  readonly writtenAtMs: number;
  /** The remaining lifetime. Undefined if the value does not expire. */
  readonly ttlSeconds?: number | undefined;
  /** When that ends, in milliseconds since 1970. */
  readonly expiresAtMs?: number | undefined;
}

/** A key has a value until the last of its live parts expires. */
export function lastToExpire(live: readonly Part[]): Part {
  return live.reduce((last, each) => (endOf(each) > endOf(last) ? each : last));
}

function endOf({ expiresAtMs }: Part): number {
  return expiresAtMs ?? Number.POSITIVE_INFINITY;
}
