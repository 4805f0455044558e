import { DEMO_COUNTERS, type DevCluster } from '@circlet/shared/api/dev.ts';
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { useAction } from '../ui/load.ts';
import { Card } from '../ui/parts.tsx';
import { Failure } from '../ui/states.tsx';
import { type Experiments, WRITE_EVERY_MS } from './experiments.ts';

const RETRY_MS = 500;

interface LastWrite {
  readonly error?: unknown;
  readonly tookMs?: number;
}

export function FreeControls({
  experiments,
  cluster,
}: {
  readonly experiments: Experiments;
  readonly cluster: DevCluster;
}): VNode {
  const { isBusy, error, run } = useAction();
  const [isStreaming, setStreaming] = useState(false);
  const { error: streamError, tookMs } = useStream(experiments, isStreaming);
  const { replicas, extraReplica } = cluster;
  const hasExtra = replicas.some(({ name }) => name === extraReplica);
  const button = (label: string, work: () => Promise<unknown>): VNode => (
    <button type="button" aria-disabled={isBusy} onClick={() => isBusy || run(work)}>
      {label}
    </button>
  );
  return (
    <Card
      title="On your own"
      hint="Start the stream, then stop, cut off or slow down nodes above. A write needs two reachable nodes."
    >
      <div class="row">
        <button type="button" onClick={() => setStreaming(!isStreaming)}>
          {isStreaming ? 'Stop the stream' : 'Write a stream of keys'}
        </button>
        {button('Write two conflicting carts', () => experiments.writeConflict(false))}
        {button('Merge the carts', () => experiments.mergeCart())}
        {hasExtra
          ? button(`Remove ${extraReplica}`, () => experiments.removeReplica())
          : button(`Join ${extraReplica}`, () => experiments.addReplica())}
      </div>
      {isStreaming && tookMs !== undefined && (
        <p class="muted">The stream’s last read and write took {Math.ceil(tookMs)} ms.</p>
      )}
      {streamError !== undefined && <Failure title="The stream’s last request failed." error={streamError} />}
      {error && <Failure title="That failed." error={error} />}
    </Card>
  );
}

/** Writes the counters over and over, also through failures, and returns how the last write went. */
function useStream(experiments: Experiments, isOn: boolean): LastWrite {
  const [last, setLast] = useState<LastWrite>({});
  useEffect(() => {
    let goesOn = isOn;
    let timer: ReturnType<typeof setTimeout> | undefined;
    const write = async (count: number): Promise<void> => {
      let failure: unknown;
      const beganMs = performance.now();
      try {
        await experiments.increment(DEMO_COUNTERS[count % DEMO_COUNTERS.length] as string);
      } catch (thrown) {
        failure = thrown;
      }
      if (!goesOn) return;
      setLast(failure === undefined ? { tookMs: performance.now() - beganMs } : { error: failure });
      timer = setTimeout(() => void write(count + 1), failure === undefined ? WRITE_EVERY_MS : RETRY_MS);
    };
    setLast({});
    if (isOn) void write(0);
    return () => {
      goesOn = false;
      clearTimeout(timer);
    };
  }, [experiments, isOn]);
  return last;
}
