import type { VNode } from 'preact';
import { useMemo } from 'preact/hooks';
import { formatCount } from '../ui/format.ts';
import { Liveness } from '../ui/liveness.tsx';
import { isWell } from '../ui/node-health.ts';
import { nodeColor } from '../ui/node-color.ts';
import { Badge, NodeName, Table } from '../ui/parts.tsx';
import {
  compareNames,
  formatShare,
  type Owners,
  type RingState,
  type Slot,
  slotsByNode,
} from './ownership.ts';

interface SharesProps {
  readonly ring: RingState;
  /** The owners after a previewed change. */
  readonly planned: Owners | undefined;
  readonly chosen: string | undefined;
  readonly choose: (name: string | undefined) => void;
}

/** Each node's part of the ring, as numbers and as a strip of its own, so that no colour has to be told apart. */
export function Shares({ ring: { owners, nodes }, planned, chosen, choose }: SharesProps): VNode {
  const now = useMemo(() => slotsByNode(owners), [owners]);
  const after = useMemo(() => planned && slotsByNode(planned), [planned]);
  const names = [...new Set([...nodes.map(({ name }) => name), ...(after?.keys() ?? [])])].toSorted(
    compareNames,
  );
  const total = owners.length * (owners[0]?.length ?? 0);
  return (
    <div class="shares">
      <Table label="Shares of the nodes">
        <thead>
          <tr>
            <th>Node</th>
            <th class="num">Share</th>
            <th class="num">Vnodes</th>
            {after && <th class="num">After</th>}
            <th class="strip">Its vnodes</th>
            <th>Zone</th>
            <th class="num">Weight</th>
          </tr>
        </thead>
        <tbody>
          {names.map((name) => {
            const node = nodes.find((each) => each.name === name);
            const owned = now.get(name)?.length ?? 0;
            return (
              <tr key={name}>
                <th scope="row">
                  <button
                    type="button"
                    aria-pressed={name === chosen}
                    onClick={() => choose(name === chosen ? undefined : name)}
                  >
                    <NodeName name={name} />
                  </button>
                  {node === undefined && <Badge tone="info">new</Badge>}
                  {node && node.state !== 'active' && <Badge tone="info">{node.state}</Badge>}
                  {node && !isWell(node) && <Liveness node={node} />}
                </th>
                <td class="num">{formatShare(owned, total)}</td>
                <td class="num">{formatCount(owned)}</td>
                {after && <td class="num">{formatCount(after.get(name)?.length ?? 0)}</td>}
                <td class="strip">
                  <Strip name={name} slots={(after ?? now).get(name)} vnodes={owners.length} />
                </td>
                <td>{node?.zone}</td>
                <td class="num">{node?.weight}</td>
              </tr>
            );
          })}
        </tbody>
      </Table>
    </div>
  );
}

interface StripProps {
  readonly name: string;
  readonly slots: readonly Slot[] | undefined;
  readonly vnodes: number;
}

function Strip({ name, slots = [], vnodes }: StripProps): VNode {
  return (
    <svg viewBox={`0 0 ${vnodes} 1`} preserveAspectRatio="none" aria-hidden="true">
      <path d={slots.map(({ vnode }) => `M${vnode} 0h1v1h-1z`).join('')} style={{ color: nodeColor(name) }} />
    </svg>
  );
}
