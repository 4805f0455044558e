import type { KeyLocation } from '@circlet/client/index.ts';
import type { VNode } from 'preact';
import { isUtf8Query, keyParams, keysAddressOf } from '../keys/address.ts';
import { NotUtf8 } from '../keys/names.tsx';
import { ChangeCard } from '../overview/change.tsx';
import { href, navigate, type Params, useRoute } from '../shell/router.tsx';
import { useSession } from '../shell/session.ts';
import { listOf } from '../ui/format.ts';
import { useLoad } from '../ui/load.ts';
import { Card, Notice, PageHeader } from '../ui/parts.tsx';
import { Loaded } from '../ui/states.tsx';
import { Locate } from './locate.tsx';
import { isChanging, type RingState, turnOf } from './ownership.ts';
import { bandsHint, Picture } from './picture.tsx';
import { planInWorker } from './plan-in-worker.ts';
import type { Wish } from './plan.ts';
import { Preview } from './preview.tsx';
import { Shares } from './shares.tsx';
import { POLL_MS, useRing } from './use-ring.ts';
import './ring.css';

export function RingPage(): VNode {
  const { circlet, isOperator } = useSession();
  const { bucket, key, atomic } = keysAddressOf(useRoute().params);
  const isValid = isUtf8Query(location.search);
  const found = useLoad(
    async (signal) =>
      isValid && bucket && key ? await circlet.raw.locate(bucket, key, { atomic, signal }) : undefined,
    [circlet, bucket, key, atomic, isValid],
    { everyMs: POLL_MS },
  );
  const locate = (nodes: RingState['nodes']): VNode =>
    isValid ? (
      <Locate
        name={{ bucket, key, atomic }}
        rename={(name) => setParams(keyParams(name), true)}
        location={found}
        nodes={nodes}
      />
    ) : (
      <NotUtf8 />
    );
  return (
    <>
      <PageHeader title="Ring">
        Every key hashes to a place on a ring, which is cut into equal vnodes. Each vnode has several owners,
        and each owner stores a replica of its keys, so a new node takes over some vnodes and the rest stay
        where they are.
      </PageHeader>
      {isOperator ? (
        <WholeRing place={found.data} locate={locate} />
      ) : (
        <>
          <Notice tone="info" title="The picture of the ring needs the admin right on all buckets.">
            You can still find a key in a bucket that you may read.
          </Notice>
          {locate([])}
        </>
      )}
    </>
  );
}

/** Changes some parameters of the page's address, and keeps the others. */
function setParams(params: Params, replace = false): void {
  navigate(href('ring', { ...Object.fromEntries(new URLSearchParams(location.search)), ...params }), {
    replace,
  });
}

interface RingProps {
  readonly place: KeyLocation | undefined;
  readonly locate: (nodes: RingState['nodes']) => VNode;
}

function WholeRing(props: RingProps): VNode {
  return (
    <Loaded load={useRing()} what="the ring">
      {(ring) => <Ring {...props} ring={ring} />}
    </Loaded>
  );
}

function Ring({ ring, place, locate }: RingProps & { readonly ring: RingState }): VNode {
  const { params } = useRoute();
  const node = params.get('node') ?? undefined;
  const wish = wishOf(params);
  const { replicas, owners, nodes, epoch } = ring;
  const isMoving = isChanging(ring);
  const result = useLoad(
    async (signal) =>
      wish && !isMoving ? await planInWorker({ wish, replicas, owners, nodes }, signal) : undefined,
    [
      JSON.stringify(wish),
      owners,
      isMoving,
      nodes.map(({ name, zone, weight }) => [name, zone, weight]).join(),
    ],
  );
  const plan = result.data && 'moves' in result.data ? result.data : undefined;
  const arrivals = plan?.moves ?? ring.arrivals;
  const unavailable = plan ? [] : ring.unavailable;
  const down = nodes.filter(({ status }) => status !== 'alive').map(({ name }) => name);
  const pin = place && { vnode: place.vnode, turn: turnOf(place.position) };
  return (
    <>
      {unavailable.length > 0 && (
        <Notice tone="bad" title={`${unavailable.length} of ${owners.length} vnodes lack a quorum.`}>
          They have red marks inside the ring.
        </Notice>
      )}
      <ChangeCard change={ring.change} />
      <div class="ring-layout">
        <Card
          title={plan ? 'Ownership after the change' : 'Ownership'}
          hint={`${bandsHint(plan?.owners ?? owners)} Point at a vnode, or use the arrow keys, to name its owners.`}
          actions={!plan && <span class="muted">epoch {epoch}</span>}
        >
          <figure>
            <Picture
              owners={plan?.owners ?? owners}
              arrivals={arrivals}
              unavailable={unavailable}
              down={down}
              node={node}
              place={pin}
            />
            <figcaption class="muted">
              {down.length > 0 && `Grey marks the nodes that do not serve: ${listOf(down)}. `}
              {pin && 'The pin is the key. '}
              {arrivals.length > 0 &&
                `The outer marks are the vnodes that ${plan ? 'would move' : 'are moving'}.`}
            </figcaption>
          </figure>
        </Card>
        <div class="stack">
          {locate(nodes)}
          <Card
            title="Shares"
            hint="A share is a node's part of all replicas. Choose a node to see only its vnodes on the ring."
          >
            <Shares
              ring={ring}
              planned={plan?.owners}
              chosen={node}
              choose={(name) => setParams({ node: name }, true)}
            />
          </Card>
          <Preview ring={ring} wish={wish} setWish={setWish} result={result} />
        </div>
      </div>
    </>
  );
}

function wishOf(params: URLSearchParams): Wish | undefined {
  const text = (name: keyof Wish): string => params.get(name) ?? '';
  if (text('verb') === '') return undefined;
  return { verb: text('verb'), names: text('names'), zone: text('zone'), weight: text('weight') };
}

function setWish(wish: Wish | undefined): void {
  setParams({
    verb: wish?.verb,
    names: wish?.names,
    zone: wish?.zone,
    weight: wish?.weight,
    node: undefined,
  });
}
