import type { DevCluster } from '@circlet/shared/api/dev.ts';
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { Confirm } from '../ui/confirm.tsx';
import { Card } from '../ui/parts.tsx';
import { Failure } from '../ui/states.tsx';
import { useStream } from './stream.tsx';
import { useExperiment, useExperiments } from './use-experiments.ts';

interface FreeControlsProps {
  readonly cluster: DevCluster;
  /** The coordinator does not answer. */
  readonly isOut: boolean;
}

export function FreeControls({ cluster, isOut }: FreeControlsProps): VNode {
  const experiments = useExperiments();
  const stream = useStream();
  const [isAsking, setAsking] = useState(false);
  const { replicas, extraReplica } = cluster;
  const broken = replicas.filter(({ state }) => state !== 'running').map(({ name }) => name);
  const { isBusy, error, run } = useExperiment('free controls', [isOut, ...broken].join());
  const hasExtra = replicas.some(({ name }) => name === extraReplica);
  const button = (label: string, onClick: () => void): VNode => (
    <button type="button" aria-disabled={isBusy} onClick={() => isBusy || onClick()}>
      {label}
    </button>
  );
  const remove = (): void => {
    setAsking(false);
    run(() => experiments.removeReplica());
  };
  return (
    <Card
      title="On your own"
      hint="Start the stream, then stop, cut off or slow down nodes above. A write needs two reachable nodes."
    >
      <div class="row">
        <button type="button" onClick={stream.toggle}>
          {stream.isOn ? 'Stop the stream' : 'Write a stream of keys'}
        </button>
        {button('Write two conflicting carts', () => run(() => experiments.writeConflict(false)))}
        {button('Merge the carts', () => run(() => experiments.mergeCart()))}
        {hasExtra
          ? button(`Remove ${extraReplica}`, () => setAsking(true))
          : button(`Join ${extraReplica}`, () => run(() => experiments.addReplica()))}
      </div>
      {isAsking && (
        <Confirm action="Remove the node" confirm={remove} cancel={() => setAsking(false)}>
          {extraReplica} hands its data to the other nodes, and its files are then deleted.
        </Confirm>
      )}
      {stream.tookMs !== undefined && (
        <p class="muted">The stream’s last read and write took {Math.ceil(stream.tookMs)} ms.</p>
      )}
      {stream.error !== undefined && (
        <Failure title="The stream’s last request failed." error={stream.error} />
      )}
      {error && <Failure title="That failed." error={error} />}
    </Card>
  );
}
