import { DEMO_BUCKET } from '@circlet/shared/api/dev.ts';
import type { VNode } from 'preact';
import { href, Link } from '../shell/router.tsx';
import { useAction, useLoad } from '../ui/load.ts';
import { PageHeader } from '../ui/parts.tsx';
import { Failure, Loaded } from '../ui/states.tsx';
import { FreeControls } from './free-controls.tsx';
import { Guide } from './guide.tsx';
import { COPY_STATES, ReplicaCard } from './replica-card.tsx';
import { useExperiments } from './use-experiments.ts';
import './break-it.css';

export function BreakItPage(): VNode {
  const experiments = useExperiments();
  const load = useLoad((signal) => experiments.look(signal), [experiments], { everyMs: 200 });
  const isOut = load.error !== undefined;
  const { error, run } = useAction([isOut]);
  return (
    <>
      <PageHeader title="Break it">
        These controls act on your development cluster, so your application meets the same failures. The page
        writes only to the bucket <Link to={href('keys', { bucket: DEMO_BUCKET })}>{DEMO_BUCKET}</Link>.
      </PageHeader>
      <Loaded load={load} what="the nodes">
        {(cluster) => (
          <>
            <Guide isOut={isOut} />
            {error && <Failure title="The request to change the node failed." error={error} />}
            <div class="replicas">
              {cluster.replicas.some(({ state }) => state === 'cut-off') && (
                <>
                  <h3 class="side">The coordinator’s side of the split</h3>
                  <h3 class="side far">The other side, which the coordinator cannot reach</h3>
                </>
              )}
              {cluster.replicas.map((replica) => (
                <ReplicaCard
                  key={replica.name}
                  replica={replica}
                  onSet={(state) => run(() => experiments.set(replica.name, state))}
                />
              ))}
            </div>
            <p class="row muted copy-legend">
              Each key has the same square on every node:
              {Object.entries(COPY_STATES).map(([kind, meaning]) => (
                <span key={kind}>
                  <span class={`copy ${kind}`} /> {meaning}
                </span>
              ))}
            </p>
            <FreeControls cluster={cluster} isOut={isOut} />
          </>
        )}
      </Loaded>
    </>
  );
}
