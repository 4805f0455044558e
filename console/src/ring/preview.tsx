import type { VNode } from 'preact';
import { useLayoutEffect, useState } from 'preact/hooks';
import { formatBytes, formatCount, plural } from '../ui/format.ts';
import type { Load } from '../ui/load.ts';
import { Card, NodeName, Notice, Table } from '../ui/parts.tsx';
import { Empty, Loaded } from '../ui/states.tsx';
import { compareNames, formatShare, isChanging, type RingState } from './ownership.ts';
import type { Plan, PlanResult, Wish } from './plan.ts';

interface PreviewProps {
  readonly ring: RingState;
  readonly wish: Wish | undefined;
  readonly setWish: (wish: Wish | undefined) => void;
  readonly result: Load<PlanResult | undefined>;
}

/** A form for a change of the members, and what that change would move. */
export function Preview({ ring, wish, setWish, result }: PreviewProps): VNode {
  return (
    <Card
      title="Preview a change"
      hint="This page runs the cluster's planner on a copy of the ring, and changes nothing."
    >
      {isChanging(ring) ? (
        <Empty>Only one change runs at a time. You can preview the next one when this one is done.</Empty>
      ) : (
        <>
          <WishForm ring={ring} wish={wish} setWish={setWish} />
          {wish && (
            <Loaded load={result} what="the plan">
              {(plan) =>
                plan &&
                ('refused' in plan ? (
                  <Notice tone="bad" title="The cluster would refuse this change:">
                    {plan.refused}.
                  </Notice>
                ) : (
                  <Planned ring={ring} wish={wish} plan={plan} />
                ))
              }
            </Loaded>
          )}
        </>
      )}
    </Card>
  );
}

function WishForm({ ring: { nodes }, wish, setWish }: Omit<PreviewProps, 'result'>): VNode {
  const [typed, setTyped] = useState(wish ?? suggestion('join', nodes));
  useLayoutEffect(() => wish && setTyped(wish), [JSON.stringify(wish)]);
  const field = (name: keyof Wish, label: string): VNode => (
    <label class={`field ${name}`}>
      {label}
      <input
        required
        autocapitalize="off"
        value={typed[name]}
        onInput={({ currentTarget }) => setTyped({ ...typed, [name]: currentTarget.value })}
      />
    </label>
  );
  const onSubmit = (event: Event): void => {
    event.preventDefault();
    setWish(typed);
  };
  return (
    <form class="row ring-fields" onSubmit={onSubmit}>
      <label class="field verb">
        Change
        <select
          value={typed.verb}
          onChange={({ currentTarget }) => setTyped(suggestion(currentTarget.value, nodes))}
        >
          <option value="join">Join</option>
          <option value="leave">Leave</option>
          <option value="weight">Weight</option>
        </select>
      </label>
      {field('names', typed.verb === 'weight' ? 'Node' : 'Nodes')}
      {typed.verb === 'join' && field('zone', 'Zone')}
      {typed.verb !== 'leave' && field('weight', 'Weight')}
      <button type="submit" class="primary">
        Preview
      </button>
      {wish && (
        <button type="button" onClick={() => setWish(undefined)}>
          Clear
        </button>
      )}
    </form>
  );
}

/** Fills the form with the last node, or for a join with the name that would follow it. */
function suggestion(verb: string, nodes: RingState['nodes']): Wish {
  const { name = '', zone = '', weight = 1 } = nodes.at(-1) ?? {};
  if (verb === 'join')
    return { verb, names: name.replace(/\d*$/, (last) => `${Number(last) + 1}`), zone, weight: '1' };
  return { verb, names: name, zone: '', weight: verb === 'weight' ? `${weight + 1}` : '' };
}

function Planned({
  ring,
  wish,
  plan,
}: {
  readonly ring: RingState;
  readonly wish: Wish;
  readonly plan: Plan;
}): VNode {
  const { moves, owners, words } = plan;
  const total = owners.flat().length;
  const absent = ring.nodes.filter(({ status }) => status !== 'alive').map(({ name }) => name);
  return (
    <>
      <p role="status">
        <strong>
          {formatCount(moves.length)} of {plural(total, 'replica')} ({formatShare(moves.length, total)}) would
          move.
        </strong>
      </p>
      {absent.length > 0 && (
        <Notice tone="warn" title="A change finishes only with every member up.">
          It would wait for {absent.join(', ')}.
        </Notice>
      )}
      {moves.length > 0 && <Transfers ring={ring} moves={moves} />}
      <p>
        To make the change,{' '}
        {wish.verb === 'join' && (
          <>
            start each new node with <code>{`--zone ${wish.zone} --weight ${Number(wish.weight)}`}</code>, and{' '}
          </>
        )}
        run these commands against an admin listener. The first prints the digest for the second.
      </p>
      <pre>{`circlet cluster plan ${words}\ncirclet cluster commit DIGEST ${words}`}</pre>
    </>
  );
}

function Transfers({ ring, moves }: { readonly ring: RingState; readonly moves: Plan['moves'] }): VNode {
  const pairs = [...Map.groupBy(moves, ({ from, to }) => `${to} ${from ?? ''}`)].toSorted(([a], [b]) =>
    compareNames(a, b),
  );
  const bytesPerVnode = new Map(
    ring.nodes.flatMap(({ name, bytes, vnodes }) =>
      bytes === null || vnodes === 0 ? [] : [[name, bytes / vnodes] as const],
    ),
  );
  return (
    <div class="transfers">
      <Table label="Transfers">
        <thead>
          <tr>
            <th>From</th>
            <th>To</th>
            <th class="num">Vnodes</th>
            <th class="num">Estimated size</th>
          </tr>
        </thead>
        <tbody>
          {pairs.map(([pair, group]) => {
            const { from, to, vnode } = group[0] as Plan['moves'][number];
            const each = bytesPerVnode.get(from ?? ring.owners[vnode]?.[0] ?? '');
            return (
              <tr key={pair}>
                <td>{from === undefined ? 'the owners' : <NodeName name={from} />}</td>
                <td>
                  <NodeName name={to} />
                </td>
                <td class="num">{formatCount(group.length)}</td>
                <td class="num">{formatBytes(each && Math.round(each * group.length))}</td>
              </tr>
            );
          })}
        </tbody>
      </Table>
    </div>
  );
}
