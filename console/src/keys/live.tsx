import type { RawClient } from '@circlet/client/index.ts';
import type { VNode } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { useSession } from '../shell/session.ts';
import { Badge } from '../ui/parts.tsx';
import type { KeySpace } from './address.ts';

const POLL_MS = 3_000;
/** The least time between two refreshes, however fast the keys change. */
const REFRESH_MS = 1_000;

/** Over HTTP/1.1, all tabs share six connections to the coordinator. The other three stay free for requests. */
const STREAMS_MAX = 3;

/** A watch sends every value, first those that exist. Beyond this much for that, or in a second, polling costs less. */
const KEYS_MAX = 500;
const BYTES_MAX = 1024 * 1024;

interface Range extends KeySpace {
  readonly key?: string;
  readonly prefix?: string;
}

interface LiveProps {
  readonly range: Range;
  /** The user is at work on what the page shows, so it must not change. */
  readonly isPaused: boolean;
  /** The last refresh failed. A watch can seem well for a long time after that. */
  readonly hasFailed: boolean;
  /** The keys are known to be too many for a watch. */
  readonly isLarge?: boolean;
  /** Called when the keys may have changed. */
  readonly refresh: () => void;
}

/** Keeps a view up to date while its tab is visible, with a watch if it can and by polling otherwise, and says which. */
export function Live({ range, isPaused, hasFailed, isLarge = false, refresh }: LiveProps): VNode {
  const { circlet, may } = useSession();
  const [isLive, setLive] = useState(false);
  const latest = useRef(refresh);
  latest.current = refresh;
  const isActive = useIsVisible() && !isPaused;
  const mayWatch = !isLarge && may('read', range.bucket);
  useEffect(() => {
    if (!isActive) return undefined;
    const stopping = new AbortController();
    const { signal } = stopping;
    const onNews = throttled(() => signal.aborted || latest.current());
    let isWatched = false;
    const onLive = (is: boolean): void => {
      if (!signal.aborted) setLive((isWatched = is));
    };
    const poll = setInterval(() => isWatched || onNews(), POLL_MS);
    // Polling takes over from a watch that fails, and shows the failure if it has the same cause.
    const fallBack = (): void => onLive(false);
    if (mayWatch)
      withStream(() => follow(circlet.raw, range, signal, onNews, onLive)).then(fallBack, fallBack);
    return () => {
      fallBack();
      stopping.abort();
      clearInterval(poll);
    };
  }, [circlet, range.bucket, range.atomic, range.key, range.prefix, isActive, mayWatch]);
  return (
    <span
      class="live"
      title={isPaused ? 'Updates resume when you are done.' : 'This view updates by itself.'}
    >
      {hasFailed ? (
        <Badge tone="warn">out of date</Badge>
      ) : (
        <Badge tone={isLive ? 'good' : 'info'}>
          {isPaused ? 'paused' : isLive ? 'live' : `every ${POLL_MS / 1000} s`}
        </Badge>
      )}
    </span>
  );
}

async function follow(
  raw: RawClient,
  { bucket, ...range }: Range,
  signal: AbortSignal,
  onNews: () => void,
  onLive: (isLive: boolean) => void,
): Promise<void> {
  let isSynced = false;
  let received = { keys: 0, bytes: 0, sinceMs: 0 };
  for await (const event of raw.watch(bucket, { ...range, signal })) {
    if (isSynced && performance.now() - received.sinceMs > 1_000)
      received = { keys: 0, bytes: 0, sinceMs: performance.now() };
    if (event.type === 'change') {
      received.keys++;
      for (const { value } of event.siblings) received.bytes += value.length;
      if (received.keys > KEYS_MAX || received.bytes > BYTES_MAX) return;
    }
    if (event.type === 'reset' || event.type === 'synced') isSynced = event.type === 'synced';
    if (isSynced && ('key' in event || event.type === 'synced')) onNews();
    if (!('key' in event)) onLive(event.type === 'cursor' ? event.current : event.type === 'synced');
  }
}

/** Runs `watch` unless the browser's tabs have all their streams. A page that is no secure context cannot count them. */
async function withStream(watch: () => Promise<void>): Promise<void> {
  for (let slot = 0; isSecureContext && slot < STREAMS_MAX; slot++) {
    const hasRun = await navigator.locks.request(`stream-${slot}`, { ifAvailable: true }, async (lock) => {
      if (lock !== null) await watch();
      return lock !== null;
    });
    if (hasRun) return;
  }
}

/** The first call runs at once. Those that follow too soon become one later call. */
function throttled(run: () => unknown): () => void {
  let state: 'idle' | 'resting' | 'due' = 'idle';
  const start = (): void => {
    state = 'resting';
    run();
    setTimeout(() => (state === 'due' ? start() : (state = 'idle')), REFRESH_MS);
  };
  return () => void (state === 'idle' ? start() : (state = 'due'));
}

function useIsVisible(): boolean {
  const [isVisible, setVisible] = useState(!document.hidden);
  useEffect(() => {
    const onChange = (): void => setVisible(!document.hidden);
    document.addEventListener('visibilitychange', onChange);
    return () => document.removeEventListener('visibilitychange', onChange);
  }, []);
  return isVisible;
}
