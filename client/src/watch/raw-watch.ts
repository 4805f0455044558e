import { asCircletError, type CircletError, invalidParameter } from '../errors.ts';
import { isTransient, pauseMsAfter } from '../final-refusal.ts';
import { bucketPath, checkName } from '../names.ts';
import { queryOf } from '../query.ts';
import { onAbort } from '../transport/abort.ts';
import type { Coordinator } from '../transport/coordinators.ts';
import type { Http } from '../transport/http.ts';
import { pause } from '../transport/retry.ts';
import { StreamClock } from './clock.ts';
import { eventsOf } from './connection.ts';
import { StallCheck } from './stall-check.ts';
import type { RawWatchEvent, RawWatchOptions } from './types.ts';

export interface Closable {
  /** Fires when the client is closed. The client's own watches, those of locks, have none. */
  readonly closed?: AbortSignal | undefined;
}

/** A stream that ends sooner counts as one more failure, so the backoff also grows while streams keep breaking. */
const STEADY_MS = 5_000;

/** An older heartbeat has waited behind outdated states. A new stream skips the rest of them. */
const LATE_MS = 3_000;

/**
 * Follows a watch from coordinator to coordinator. The first connection fails as any read does, so that a wrong URL
 * is an error. After that the client reconnects until a coordinator refuses it for good.
 */
export async function* rawWatch(
  http: Http,
  bucket: string,
  options: RawWatchOptions & Closable,
): AsyncGenerator<RawWatchEvent, void, undefined> {
  const pathAt = pathOf(bucket, options);
  const open = http.streamer(options);
  const ended = new AbortController();
  const { signal } = ended;
  const subscriptions = [options.signal, options.closed].map((each) => onAbort(each, () => ended.abort()));
  let { cursor } = options;
  let wasOpen = false;
  let failures = 0;
  let untried: Coordinator[] = [];
  const stall = new StallCheck();
  let hasExpiries = false;
  /** The clock of the first stream that has timed an expiry since the last reset. */
  let timedBy: StreamClock | undefined;
  try {
    while (!signal.aborted) {
      if (untried.length === 0) untried = http.order();
      const coordinator = untried.shift() as Coordinator;
      let openedMs: number | undefined;
      let error: CircletError;
      const clock = new StreamClock();
      stall.onConnect();
      try {
        for await (const event of eventsOf(open, coordinator.url, pathAt(cursor), clock, signal)) {
          if (signal.aborted) return;
          if (openedMs === undefined) coordinator.onResponse();
          openedMs ??= performance.now();
          wasOpen = true;
          stall.check(event, coordinator.url);
          if (event.type === 'reset') cursor = timedBy = undefined;
          if (event.type === 'change') hasExpiries ||= event.expiresInMs.some(Number.isFinite);
          if (event.type !== 'cursor') {
            yield event;
            continue;
          }
          if (hasExpiries) timedBy ??= clock;
          // Values have expired too early, and a resumed stream would not send them again.
          if (hasExpiries && timedBy !== undefined && clock.hasJumpedSince(timedBy)) {
            cursor = timedBy = undefined;
            break;
          }
          cursor = event.cursor ?? cursor;
          const isLate = event.ageMs > LATE_MS;
          yield { ...event, cursor, current: event.current && !isLate };
          // The cursor of a stream that is still catching up may not have moved, so a new one would start over.
          if (isLate && event.current) break;
        }
        continue;
      } catch (thrown) {
        if (signal.aborted) return;
        error = asCircletError(thrown);
      }
      if (openedMs !== undefined && performance.now() - openedMs >= STEADY_MS) failures = 0;
      failures++;
      if (error.code === 'unreachable' || error.code === 'no_response') http.avoid(coordinator);
      if (!isTransient(error)) throw error;
      const failsOver = openedMs === undefined && untried.length > 0;
      const delayMs = wasOpen
        ? pauseMsAfter(error) + http.retry.backoffMs(failures)
        : http.retry.delayMs(failures, error.retryAfterMs);
      const mayPass = wasOpen || error.retryable || (error.status ?? 0) >= 500;
      if ((delayMs === undefined || !mayPass) && !failsOver) throw error;
      if (wasOpen) yield { type: 'disconnected', error };
      if (!failsOver) await pause(delayMs as number, signal);
    }
  } catch (error) {
    if (!signal.aborted) throw error;
  } finally {
    for (const unsubscribe of subscriptions) unsubscribe();
  }
}

function pathOf(bucket: string, options: RawWatchOptions): (cursor?: string) => string {
  const { key, prefix, atomic } = options;
  if (key === undefined && 'key' in options)
    throw invalidParameter(
      'The key of a watch is undefined. To watch more than one key, leave the property out.',
    );
  if (key !== undefined && prefix !== undefined)
    throw invalidParameter('A watch takes a key or a prefix, not both.');
  if (key !== undefined) checkName('key', key);
  if (prefix?.isWellFormed() === false)
    throw invalidParameter('The prefix must be a string without lone surrogates.');
  const path = `/v1/watch/${atomic ? 'atomic' : 'kv'}/${bucketPath(bucket)}`;
  return (cursor) => path + queryOf({ key, prefix: prefix || undefined, cursor: cursor || undefined });
}
