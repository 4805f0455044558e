/** When a request was sent, and when its last attempt ended, in virtual milliseconds. */
export interface Span {
  readonly beganMs: number;
  readonly endedMs: number;
}

/** A TTL in seconds, where 0 is none. `keep` gives a key without an expiry the default. */
export type Ttl = number | 'keep';

/** More than clocks differ, and than a coordinator moves the timestamp of an `lww` put. */
const SLACK_MS = 600;

/** The model of a key with one writer: a variable that may expire. It shares no code with the product. */
export class Variable {
  private value: string | undefined;
  /** The value expires at some time in this range. */
  private firstMs = Number.POSITIVE_INFINITY;
  private lastMs = Number.POSITIVE_INFINITY;

  /** Returns what a request may find. Undefined is no value. */
  possible({ beganMs, endedMs }: Span): readonly (string | undefined)[] {
    if (beganMs > this.lastMs) return [undefined];
    return endedMs < this.firstMs ? [this.value] : [this.value, undefined];
  }

  set(value: string, ttl: Ttl, defaultSeconds: number, span: Span): void {
    const before = { firstMs: this.firstMs, lastMs: this.lastMs, found: this.possible(span) };
    this.value = value;
    this.expireAfter(ttl === 'keep' ? defaultSeconds : ttl, span);
    if (ttl !== 'keep' || before.found.every((each) => each === undefined)) return;
    const isCertain = !before.found.includes(undefined);
    this.firstMs = isCertain ? before.firstMs : Math.min(this.firstMs, before.firstMs);
    this.lastMs = isCertain ? before.lastMs : Math.max(this.lastMs, before.lastMs);
  }

  delete(): void {
    this.value = undefined;
  }

  /** A touch with an unknown outcome may have renewed a value that was still there when it began. */
  mayExpireAfter(seconds: number, span: Span): void {
    const { firstMs, lastMs } = this;
    if (span.beganMs > lastMs) return;
    this.expireAfter(seconds, span);
    this.firstMs = Math.min(this.firstMs, firstMs);
    this.lastMs = Math.max(this.lastMs, lastMs);
  }

  expireAfter(seconds: number, { beganMs, endedMs }: Span): void {
    const ttlMs = seconds === 0 ? Number.POSITIVE_INFINITY : seconds * 1_000;
    this.firstMs = beganMs + ttlMs - SLACK_MS;
    this.lastMs = endedMs + ttlMs + SLACK_MS;
  }
}
