// GET /v1/cluster predicts the shares of keys that are unavailable. These scenarios send each kind of request for
// one key of every vnode, and compare the shares that fail.

import { clusterSchema, nodesSchema } from '@circlet/shared/api/cluster.ts';
import { must } from '@circlet/shared/assert.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import { positionOf, vnodeOf } from '@circlet/shared/ring/position.ts';
import { expect, it } from 'vitest';
import type { World } from '../../world/world.ts';
import { atomicKeyNamed } from '../atomic-calls.ts';
import { SimulatedHttp } from '../simulated-http.ts';
import { keyNamed, Story } from '../story.ts';

const VNODES = 16;

function namesByVnode(prefix: string, keyOf: (name: string) => FullKey): string[] {
  const names = Array.from({ length: 20 * VNODES }, (_, i) => `${prefix}${i}`);
  return Array.from({ length: VNODES }, (_, vnode) =>
    must(
      names.find((name) => vnodeOf(positionOf(keyOf(name)), VNODES) === vnode),
      'a key in each vnode',
    ),
  );
}

function refill(world: World): void {
  world.tap({ kind: 'refillResponse' }, 'drop');
  world.crash('n1');
  world.wipe('n1');
  world.start('n1');
  world.until(() => world.memberState('n1') === 'refilling', 60_000);
}

function join(world: World): void {
  world.tap({ kind: 'moved' }, 'drop');
  world.addStorage('n6', 'n6');
  world.start('n6');
  world.run(3_000);
  expect(world.operator.change('n1', { verb: 'join', names: ['n6'] })).toBeUndefined();
}

const resizeTo = (replicas: number) => (world: World) => {
  world.tap({ kind: 'moved' }, 'drop');
  expect(world.operator.resize('n1', replicas)).toBeUndefined();
};

interface Case {
  readonly when: string;
  readonly begin?: (world: World) => void;
  readonly down?: readonly string[];
  readonly full?: readonly string[];
  readonly causes: string;
}

it.each<Case>([
  { when: 'one node is down', down: ['n1'], causes: '' },
  { when: 'two nodes are down', down: ['n1', 'n2'], causes: 'n1 down,n2 down' },
  { when: 'four nodes are down', down: ['n1', 'n2', 'n3', 'n4'], causes: 'n1 down,n2 down,n3 down,n4 down' },
  { when: 'two disks are full', full: ['n1', 'n2'], causes: 'n1 disk_full,n2 disk_full' },
  {
    when: 'only one node can write',
    down: ['n1', 'n2'],
    full: ['n3', 'n4'],
    causes: 'n1 down,n2 down,n3 disk_full,n4 disk_full',
  },
  { when: 'a node is down in a refill', begin: refill, down: ['n2'], causes: 'n1 refilling,n2 down' },
  {
    when: 'a joining node and an owner are down',
    begin: join,
    down: ['n2', 'n6'],
    causes: 'n2 down,n6 down',
  },
  {
    when: 'four nodes are down in a join',
    begin: join,
    down: ['n2', 'n3', 'n4', 'n5'],
    causes: 'n2 down,n3 down,n4 down,n5 down',
  },
  {
    when: 'three nodes are down as N rises',
    begin: resizeTo(5),
    down: ['n1', 'n2', 'n3'],
    causes: 'n1 down,n2 down,n3 down',
  },
  { when: 'a node is down as N falls to 1', begin: resizeTo(1), down: ['n2'], causes: 'n2 down' },
])(
  'the unavailable shares are those of the requests that fail when $when',
  async ({ begin, down = [], full = [], causes }) => {
    const story = new Story({
      seed: 1,
      storage: 5,
      vnodes: VNODES,
      skew: () => ({ monoMs: 0, wallMs: 1.8e12 }),
    });
    const { world } = story;
    const http = new SimulatedHttp(story, 'p');
    const failing = async (method: string, kind: 'kv' | 'atomic', prefix: string): Promise<number> => {
      let failed = 0;
      for (const name of namesByVnode(prefix, kind === 'kv' ? keyNamed : atomicKeyNamed)) {
        const { status } = await http.request(`/v1/${kind}/bucket/${name}`, {
          method,
          ...(method === 'PUT' && { body: 'v' }),
        });
        if (status >= 500) failed++;
      }
      return failed / VNODES;
    };
    expect(await failing('PUT', 'kv', 'stored')).toBe(0);
    begin?.(world);
    world.run(3_000);
    for (const name of down) world.crash(name);
    for (const name of full) world.fill(name, true);
    // A node finds its disk full only when it writes.
    if (full.length > 0) await failing('PUT', 'kv', 'probe');
    world.run(6_000);

    const { unavailable } = clusterSchema.parse(await (await http.request('/v1/cluster')).json());
    const { nodes } = nodesSchema.parse(await (await http.request('/v1/cluster/nodes')).json());
    expect(nodes.flatMap(({ name, obstacle }) => (obstacle ? `${name} ${obstacle}` : [])).join()).toBe(
      causes,
    );
    expect(unavailable ?? { read: 0, quorumRead: 0, write: 0, atomic: 0 }).toMatchObject({
      read: await failing('GET', 'kv', 'stored'),
      quorumRead: await failing('GET', 'kv', 'absent'),
      write: await failing('PUT', 'kv', 'new'),
      atomic: await failing('PUT', 'atomic', 'new'),
    });
  },
);

it('the last report of a move that has ended is not taken for lost data', async () => {
  const story = new Story({ seed: 1 });
  const { world } = story;
  world.tap({ kind: 'refillResponse' }, 'drop');
  expect(world.operator.change('n1', { verb: 'weight', names: ['n2'], weight: 2 })).toBeUndefined();
  world.run(3_000);
  world.tap({ from: 'n2', kind: 'heartbeatAck' }, 'drop');
  expect(world.operator.change('n1', { verb: 'cancel', names: [] })).toBeUndefined();
  world.run(1_200);
  const response = await new SimulatedHttp(story, 'p').request('/v1/cluster/nodes');
  expect(nodesSchema.parse(await response.json()).nodes[1]).toMatchObject({ name: 'n2', state: 'active' });
});
