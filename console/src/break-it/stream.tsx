import { DEMO_COUNTERS } from '@circlet/shared/api/dev.ts';
import type { VNode } from 'preact';
import { useKeptState } from '../shell/kept.ts';
import { useRoute } from '../shell/router.tsx';
import { useSession } from '../shell/session.ts';
import { Notice } from '../ui/parts.tsx';
import { type Experiments, pause, WRITE_EVERY_MS } from './experiments.ts';
import { useExperiments } from './use-experiments.ts';

const RETRY_MS = 500;

interface LastWrite {
  readonly error?: unknown;
  readonly tookMs?: number;
}

interface Stream extends LastWrite {
  readonly isOn: boolean;
  readonly toggle: () => void;
}

/** The stream of writes, which runs on every page until the user stops it. */
export function useStream(): Stream {
  const { ended } = useSession();
  const experiments = useExperiments();
  const [running, setRunning] = useKeptState<AbortController | undefined>('stream', undefined);
  const [last, setLast] = useKeptState<LastWrite>('last write of the stream', {});
  const toggle = (): void => {
    running?.abort();
    const next = running ? undefined : new AbortController();
    setRunning(next);
    setLast({});
    if (next) void stream(experiments, AbortSignal.any([next.signal, ended]), setLast);
  };
  return { ...last, isOn: running !== undefined, toggle };
}

/** Writes the counters over and over, also through failures. */
async function stream(
  experiments: Experiments,
  signal: AbortSignal,
  tell: (last: LastWrite) => void,
): Promise<void> {
  for (let count = 0; !signal.aborted; count++) {
    const beganMs = performance.now();
    const last = await experiments.increment(DEMO_COUNTERS[count % DEMO_COUNTERS.length] as string).then(
      (): LastWrite => ({ tookMs: performance.now() - beganMs }),
      (error: unknown): LastWrite => ({ error }),
    );
    if (!signal.aborted) tell(last);
    await pause(last.error === undefined ? WRITE_EVERY_MS : RETRY_MS);
  }
}

/** Tells the other pages where their traffic comes from. */
export function StreamNotice(): VNode | null {
  const { isOn, toggle } = useStream();
  const { page } = useRoute();
  if (!isOn || page === 'break-it') return null;
  return (
    <Notice tone="info" title="Break it is writing a stream of keys.">
      <button type="button" class="small" onClick={toggle}>
        Stop the stream
      </button>
    </Notice>
  );
}
