import { parseJson } from '../bytes.ts';
import { CircletError } from '../errors.ts';
import { problemError, responseError } from '../problems.ts';
import { notAnEventStream, watchEvent } from '../responses.ts';
import { isObject } from '../shape.ts';
import { abortable, onAbort } from '../transport/abort.ts';
import type { OpenStream } from '../transport/http.ts';
import { concat, TransportError, type TransportStream } from '../transport/transport.ts';
import type { StreamClock } from './clock.ts';
import { EventParser } from './event-stream.ts';
import type { RawWatchEvent } from './types.ts';

/** A coordinator sends a heartbeat every 5 s, so it has missed two. */
const SILENCE_MS = 12_000;

/** Fewer bytes without an event count as silence: they are a proxy's keep-alive comments, or a link that barely moves. */
const PROGRESS_BYTES = 4_096;

/** Enough for any problem. The rest of a proxy's error page is not read. */
const PROBLEM_BYTES_MAX = 64 * 1024;

/** The events of one response. It reads only when the consumer asks for more, and throws when the stream ends. */
export async function* eventsOf(
  open: OpenStream,
  url: string,
  path: string,
  clock: StreamClock,
  signal: AbortSignal,
): AsyncGenerator<RawWatchEvent, never, undefined> {
  const connection = new AbortController();
  const unsubscribe = onAbort(signal, () => connection.abort());
  let silence = { ms: 0, bytes: 0 };
  // The timer runs only during a read, so a slow consumer does not make the coordinator look silent.
  const read = async (stream: TransportStream): Promise<Uint8Array | undefined> => {
    const onSilence = (): void =>
      connection.abort(new TransportError(`no heartbeat within ${SILENCE_MS} ms`, true, SILENCE_MS));
    const timer = setTimeout(onSilence, Math.max(0, SILENCE_MS - silence.ms));
    const beganMs = performance.now();
    try {
      const chunk = await abortable(stream.read(), connection.signal);
      clock.onChunk();
      silence.ms += performance.now() - beganMs;
      silence.bytes += chunk?.length ?? 0;
      if (silence.bytes >= PROGRESS_BYTES) silence = { ms: 0, bytes: 0 };
      return chunk;
    } finally {
      clearTimeout(timer);
    }
  };
  try {
    const stream = await open(url, path, connection, () => clock.onRequest());
    const { status, headers } = stream;
    if (status >= 400) {
      let body: Uint8Array = new Uint8Array();
      while (body.length < PROBLEM_BYTES_MAX) {
        const chunk = await read(stream);
        if (!chunk) break;
        body = concat([body, chunk]);
      }
      throw responseError({ status, headers, body }, false, url);
    }
    if (status !== 200 || !headers['content-type']?.startsWith('text/event-stream'))
      throw notAnEventStream(stream);
    const parser = new EventParser();
    for (let chunk = await read(stream); chunk; chunk = await read(stream)) {
      for (const { event, data, id } of parser.push(chunk)) {
        if (event === 'error') throw endOf(parseJson(data), headers);
        const known = watchEvent(stream, clock, event, data, id);
        if (known === undefined) continue;
        silence = { ms: 0, bytes: 0 };
        yield known;
      }
    }
    throw new TransportError('the stream ended', true);
  } catch (thrown) {
    const error: unknown =
      connection.signal.reason instanceof TransportError ? connection.signal.reason : thrown;
    if (!(error instanceof TransportError)) throw error;
    const code = error.sent ? 'no_response' : 'unreachable';
    throw new CircletError(`${url}: ${error.message}`, { code, retryable: true });
  } finally {
    unsubscribe();
    connection.abort();
  }
}

/** Whatever ended a stream, a new request may succeed: it has a fresh token, and may reach another coordinator. */
function endOf(problem: unknown, headers: TransportStream['headers']): CircletError {
  const status = isObject(problem) && typeof problem['status'] === 'number' ? problem['status'] : 503;
  return Object.assign(problemError(problem, status, headers, false), { retryable: true });
}
