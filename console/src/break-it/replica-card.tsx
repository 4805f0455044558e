import {
  DEMO_CART,
  DEMO_COUNTERS,
  type DevCopy,
  type DevReplica,
  type ReplicaState,
} from '@circlet/shared/api/dev.ts';
import type { VNode } from 'preact';
import { plural } from '../ui/format.ts';
import { Badge, NodeName } from '../ui/parts.tsx';

/** The states of a copy, by CSS class, in the words of the legend. */
export const COPY_STATES = {
  good: 'up to date',
  warn: 'stale',
  diverged: 'concurrent',
  info: 'hint',
  siblings: 'siblings',
  unwritten: 'no value',
  elsewhere: 'not an owner',
} as const;

function stateOf(copy: DevCopy | undefined): keyof typeof COPY_STATES {
  if (copy === undefined) return 'elsewhere';
  if (copy.isHint) return 'info';
  if (copy.isDiverged) return 'diverged';
  if (copy.isStale) return 'warn';
  if (copy.values.length === 0) return 'unwritten';
  return copy.values.length > 1 ? 'siblings' : 'good';
}

interface ReplicaCardProps {
  readonly replica: DevReplica;
  readonly onSet: (state: ReplicaState) => void;
}

export function ReplicaCard({ replica, onSet }: ReplicaCardProps): VNode {
  const { name, state, hints, copies } = replica;
  const cart = copies[DEMO_CART];
  return (
    <section class={`card replica ${state}`} aria-label={name}>
      <div class="card-head">
        <h2>
          <NodeName name={name} />
        </h2>
        <Status replica={replica} />
      </div>
      <div class="copies">
        {DEMO_COUNTERS.map((key) => {
          const values = copies[key]?.values ?? [];
          const kind = stateOf(copies[key]);
          const label = [key, COPY_STATES[kind], ...values].join(', ');
          return (
            <span key={key} class={`copy ${kind}`} role="img" aria-label={label} title={label}>
              {values.join('|')}
            </span>
          );
        })}
      </div>
      <dl class="replica-facts">
        <dt class="muted">Cart</dt>
        <dd class="row">
          {cart?.values.map((value, i) => (
            <span key={i} class={`copy ${stateOf(cart)}`} title={COPY_STATES[stateOf(cart)]}>
              {value}
            </span>
          ))}
          {!cart?.values.length && <span class="muted">{COPY_STATES[stateOf(cart)]}</span>}
        </dd>
        <dt class="muted">Hints</dt>
        <dd class="row">
          {hints.map(({ target, keys }) => (
            <Badge key={target} tone="info">
              {plural(keys, 'key')} for {target}
            </Badge>
          ))}
          {hints.length === 0 && <span class="muted">none</span>}
        </dd>
      </dl>
      <div class="row replica-controls">
        <button
          type="button"
          class="small"
          onClick={() => onSet(state === 'stopped' ? 'running' : 'stopped')}
        >
          {state === 'stopped' ? 'Start' : 'Stop'}
        </button>
        <button
          type="button"
          class="small"
          disabled={state === 'stopped'}
          onClick={() => onSet(state === 'cut-off' ? 'running' : 'cut-off')}
        >
          {state === 'cut-off' ? 'Reconnect' : 'Cut off'}
        </button>
        <button
          type="button"
          class="small"
          disabled={state === 'stopped'}
          onClick={() => onSet(state === 'slow' ? 'running' : 'slow')}
        >
          {state === 'slow' ? 'Speed up' : 'Slow down'}
        </button>
      </div>
    </section>
  );
}

function Status({
  replica: { state, membership, isUsable, isCalledSlow },
}: {
  readonly replica: DevReplica;
}): VNode {
  if (state === 'slow')
    return <Badge tone="warn">slow, {isCalledSlow ? 'noticed' : 'not noticed yet'}</Badge>;
  if (state !== 'running')
    return (
      <Badge tone="bad">
        {state.replace('-', ' ')}
        {isUsable && ', not noticed yet'}
      </Badge>
    );
  if (membership === 'none') return <Badge tone="plain">not a member</Badge>;
  if (membership !== 'active') return <Badge tone="info">{membership}</Badge>;
  return isUsable ? <Badge tone="good">running</Badge> : <Badge tone="warn">returning</Badge>;
}
