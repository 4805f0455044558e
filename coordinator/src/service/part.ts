import type { Body } from '../core/request/body.ts';

/** One sibling, or the merged value, as a client sees it. */
export interface Part extends Body {
  readonly etag: string;
  readonly deleted: boolean;
  readonly writtenAtMs: number;
  /** The remaining lifetime. Undefined if the value does not expire. */
  readonly ttlSeconds?: number | undefined;
}
