import { encodeTopology, NO_TOPOLOGY } from '@circlet/shared/ring/topology.ts';
import { NO_BACKUPS } from '@circlet/shared/protocol/operator-node/backup.ts';
import type { Message } from '@circlet/shared/protocol/message.ts';
import {
  ALL_CAPABILITIES,
  coordinatorHeartbeat,
  JOINT_COMMITS,
} from '@circlet/shared/protocol/last-release.ts';
import { describe, expect, it } from 'vitest';
import { MemoryStore } from './store/memory-store.ts';
import { Net, type Pod, readyNet, ring, storeWith } from '../../testing/pods.ts';
import { diskOf, topologyOf } from '../../testing/ring.ts';

const TOPOLOGY = topologyOf(['a', 'b', 'c']);
/** Another cluster generation. Whether it or ours is the wiped one depends on which has more nodes. */
const FORMER = 'incarnation-0000';
const PING: Message = {
  kind: 'swim',
  step: 'ping',
  seq: 1,
  incarnation: 0,
  target: [],
  reached: false,
  updates: [],
};
const HEARTBEAT: Message = coordinatorHeartbeat(0);

const start = (net: Net, name: string) => net.start(name, { store: storeWith(name, TOPOLOGY) });
const isReady = (pod: Pod) => pod.node.readiness.ready;

/** A disk so full that even overwriting a record fails. */
class FullStore extends MemoryStore {
  isFull = false;

  override writeMeta(name: string, value: Uint8Array): void {
    if (this.isFull) throw new Error('full');
    super.writeMeta(name, value);
  }
}

describe('readiness at startup', () => {
  it('a node is not ready until its heartbeat to itself has come back through the bus', () => {
    const net = new Net();
    let acksArrive = false;
    net.loses = (from, to, message) => !acksArrive && message.kind === 'heartbeatAck' && from === to;
    const a = start(net, 'a');
    start(net, 'b');
    net.run(10_000);
    expect(a.node.readiness).toMatchObject({
      ready: false,
      checks: { topology: true, member: true, bus: true, echo: false },
    });
    acksArrive = true;
    net.run(1500);
    expect(isReady(a)).toBe(true);
    expect(net.events('a').filter((event) => event === 'ready')).toHaveLength(1);
  });

  it('a node repeats its heartbeat to itself until it is acknowledged, and then stops', () => {
    const net = new Net();
    net.loses = (_, __, message) => message.kind === 'heartbeatAck';
    start(net, 'a');
    net.run(2050);
    expect(net.messages('heartbeat').length).toBeGreaterThan(15);
    net.loses = () => false;
    net.run(3000);
    net.sent.length = 0;
    net.run(5000);
    expect(net.messages('heartbeat')).toEqual([]);
  });

  it('a node does not mistake a heartbeat ack from a peer or an earlier boot for its own', () => {
    const net = new Net();
    net.loses = (_, __, message) => message.kind === 'heartbeat';
    const a = start(net, 'a');
    net.run(10);
    const heartbeatAck = {
      kind: 'heartbeatAck' as const,
      id: 0,
      sentMs: 0,
      monoMs: 0,
      wallMs: 0,
      ready: true,
      writable: true,
      version: '1',
      keys: 0,
      bytes: 0,
      hintsHeld: [],
      members: [],
      filling: { left: 0, total: 0, bytes: 0 },
      backup: NO_BACKUPS,
      reaping: { waitsFor: 'nothing' as const, dead: 0 },
    };
    const { epoch, topology } = a;
    net.fromPeer(a, { name: 'b', epoch, topology }, heartbeatAck);
    net.fromPeer(a, { name: 'a', epoch, topology }, heartbeatAck);
    net.run(3000);
    expect(a.node.readiness.checks['echo']).toBe(false);
    net.fromPeer(a, { name: 'a', boot: a.boot, epoch, topology }, heartbeatAck);
    net.run(3000);
    expect(isReady(a)).toBe(true);
  });

  it('a node waits two seconds for a peer, and then becomes ready alone', () => {
    const net = new Net();
    const a = start(net, 'a');
    net.run(1900);
    expect(isReady(a)).toBe(false);
    net.run(300);
    expect(isReady(a)).toBe(true);
  });

  it('a node writes nothing when it starts from a stored topology, so it becomes ready on a full disk', () => {
    const net = new Net();
    const store = new FullStore(diskOf('a'));
    storeWith('a', TOPOLOGY, store);
    store.isFull = true;
    const a = net.start('a', { store });
    net.run(3_000);
    expect(isReady(a)).toBe(true);
    store.isFull = false;
    // A later topology is stored as usual.
    const later = ring({ ...TOPOLOGY, epoch: TOPOLOGY.epoch + 1 });
    net.fromPeer(a, { name: 'b', toBoot: a.boot }, { kind: 'topologyResponse', document: later.bytes });
    expect(store.readMeta('topology')).toEqual(later.bytes);
  });

  it('the only member of a cluster does not wait for peers', () => {
    const net = new Net();
    const a = net.start('a', { store: storeWith('a', topologyOf(['a'])) });
    net.run(10);
    expect(isReady(a)).toBe(true);
  });

  it('a node is not ready while the bus is down, and probes itself again after reconnecting', () => {
    const net = readyNet(TOPOLOGY);
    const a = net.pod('a');
    net.handle(a, { kind: 'bus', up: false });
    expect(isReady(a)).toBe(false);
    net.loses = (_, __, message) => message.kind === 'heartbeat';
    net.handle(a, { kind: 'bus', up: true });
    net.run(5000);
    expect(isReady(a)).toBe(false);
    net.loses = () => false;
    net.run(1500);
    expect(isReady(a)).toBe(true);
    expect(net.events('a')).toEqual(['not_ready', 'ready']);
  });
});

describe('heartbeats', () => {
  it.each([undefined, 0b11_1111])(
    'a coordinator with the capabilities %s raises one alarm, and gets no ack',
    (capabilities) => {
      const net = new Net();
      const a = net.start('a');
      for (let i = 0; i < 2; i++)
        expect(net.fromCoordinator(a, { ...coordinatorHeartbeat(0), capabilities })).toEqual([]);
      expect(net.logs.filter(({ level }) => level === 'alarm')).toMatchObject([
        { event: 'peer_too_old', fields: { reason: expect.stringContaining('Upgrade') } },
      ]);
    },
  );

  it('a node acknowledges a heartbeat at any time, with both clocks and its status report', () => {
    const net = new Net();
    const a = net.start('a');
    expect(
      net.fromCoordinator(a, { ...coordinatorHeartbeat(123), id: 9 }, { toBoot: undefined }),
    ).toMatchObject([
      {
        kind: 'heartbeatAck',
        id: 9,
        sentMs: 123,
        monoMs: 0,
        ready: false,
        writable: true,
        version: '1.2.3',
        keys: 0,
        hintsHeld: [],
        members: [],
        filling: { left: 0, total: 0, bytes: 0 },
        backup: NO_BACKUPS,
        reaping: { waitsFor: 'start', dead: 0 },
      },
    ]);
    const other = readyNet(TOPOLOGY);
    const [reply] = other.fromCoordinator(other.pod('b'), HEARTBEAT);
    expect(reply).toMatchObject({
      kind: 'heartbeatAck',
      ready: true,
      canCommit: true,
      capabilities: ALL_CAPABILITIES | JOINT_COMMITS,
      monoMs: 3000,
      wallMs: 1_700_000_003_000,
    });
    expect(reply).toHaveProperty('members.length', 3);
  });

  it('a heartbeat ack reports a disk that takes no writes', () => {
    const net = readyNet(TOPOLOGY);
    Object.assign(net.pod('a').store, { readOnly: true });
    expect(net.fromCoordinator(net.pod('a'), HEARTBEAT)).toMatchObject([
      { ready: true, writable: false, canCommit: false },
    ]);
  });
});

describe('topology exchange', () => {
  const LATER = topologyOf(['a', 'b', 'c'], 5);
  const later = { epoch: 5, topology: ring(LATER).digest };

  it('a node sends its topology to a peer at an older epoch, and ignores the message of that peer', () => {
    const net = readyNet(LATER);
    const replies = net.fromPeer(net.pod('a'), { name: 'b', epoch: 4, topology: 'x'.repeat(16) }, PING);
    expect(replies).toEqual([{ kind: 'topologyResponse', document: encodeTopology(LATER) }]);
    expect(net.events('a')).toEqual([]);
  });

  it('a node requests the topology of a peer at a newer epoch, then stores it and uses it in frames', () => {
    const net = readyNet(TOPOLOGY);
    const a = net.pod('a');
    expect(net.fromPeer(a, { name: 'b', ...later }, PING)).toEqual([{ kind: 'topologyRequest' }]);
    expect(a.epoch).toBe(1);
    net.fromPeer(
      a,
      { name: 'b', ...later, toBoot: a.boot },
      { kind: 'topologyResponse', document: encodeTopology(LATER) },
    );
    expect(a.epoch).toBe(5);
    expect(a.topology).toEqual(later.topology);
    expect(a.store.readMeta('topology')).toEqual(encodeTopology(LATER));
    expect(net.fromPeer(a, { name: 'b', ...later }, PING)).toMatchObject([{ kind: 'swim', step: 'ack' }]);
  });

  it('a newer topology spreads to all nodes, and an older one is never adopted', () => {
    const net = readyNet(TOPOLOGY);
    net.fromPeer(
      net.pod('a'),
      { name: 'z', ...later, toBoot: net.pod('a').boot },
      { kind: 'topologyResponse', document: encodeTopology(LATER) },
    );
    net.run(5000);
    for (const each of net.pods.values()) {
      expect(each.epoch).toBe(5);
      expect(isReady(each)).toBe(true);
    }
    net.fromPeer(
      net.pod('a'),
      { name: 'z', ...later, toBoot: net.pod('a').boot },
      { kind: 'topologyResponse', document: encodeTopology(TOPOLOGY) },
    );
    expect(net.pod('a').epoch).toBe(5);
  });

  // Rule 11: two topologies with the same generation and epoch. The node that notices stops, whatever the
  // cause.
  it('two different topologies of one epoch raise one alarm and leave the node unready for the rest of its boot', () => {
    const net = readyNet(TOPOLOGY);
    const a = net.pod('a');
    const document = encodeTopology(topologyOf(['a', 'b', 'd']));
    const other = { name: 'b', epoch: 1, topology: ring(topologyOf(['a', 'b', 'd'])).digest };
    for (let i = 0; i < 3; i++) {
      expect(net.fromPeer(a, other, PING)).toEqual([{ kind: 'topologyRequest' }]);
      net.fromPeer(a, { ...other, toBoot: a.boot }, { kind: 'topologyResponse', document });
    }
    expect(a.node.readiness).toMatchObject({ ready: false, checks: { consistent: false } });
    expect(net.events('a')).toEqual(['topology_conflict', 'not_ready']);
    net.handle(a, { kind: 'bus', up: false });
    net.handle(a, { kind: 'bus', up: true });
    net.run(5000);
    expect(isReady(a)).toBe(false);
  });

  it('a topology of the same epoch is no conflict if it is addressed to an earlier boot or is of another generation', () => {
    const net = readyNet(TOPOLOGY);
    const a = net.pod('a');
    const gone = topologyOf(['a', 'b', 'd']);
    for (const [toBoot, topology] of [
      [undefined, gone],
      ['earlierboot', gone],
      [a.boot, { ...gone, generation: FORMER }],
    ] as const) {
      const from = { name: 'b', epoch: 1, topology: ring(topology).digest };
      expect(net.fromPeer(a, from, PING)).toEqual([{ kind: 'topologyRequest' }]);
      net.fromPeer(a, { ...from, toBoot }, { kind: 'topologyResponse', document: encodeTopology(topology) });
    }
    // Nor is our own topology a conflict when it comes in a frame begun before the sender had adopted it.
    const response = { kind: 'topologyResponse' as const, document: encodeTopology(TOPOLOGY) };
    net.fromPeer(a, { name: 'b', epoch: 1, topology: 'x'.repeat(16), toBoot: a.boot }, response);
    expect(isReady(a)).toBe(true);
    expect(net.events('a')).not.toContain('topology_conflict');
  });

  // @rule 11
  it('a member never adopts a topology of another generation, whatever its epoch, and responds with its own', () => {
    const net = readyNet(TOPOLOGY);
    const a = net.pod('a');
    const ours = { kind: 'topologyResponse', document: encodeTopology(TOPOLOGY) };
    const former = { ...topologyOf(['a', 'b', 'c'], 9), generation: FORMER };
    const from = { epoch: 9, topology: ring(former).digest, toBoot: a.boot };
    const response: Message = { kind: 'topologyResponse', document: encodeTopology(former) };
    expect(net.fromPeer(a, { name: 'b', ...from }, PING)).toEqual([{ kind: 'topologyRequest' }]);
    expect(net.fromPeer(a, { name: 'b', ...from }, response)).toEqual([ours]);
    // Two nodes that always responded to each other would never stop.
    expect(net.fromPeer(a, { name: 'b', ...from }, response)).toEqual([]);
    expect(net.fromPeer(a, { name: 'b', ...from }, PING)).toEqual([]);
    for (let i = 0; i < 2; i++) expect(net.fromCoordinator(a, response, from)).toEqual([ours]);
    expect(a.epoch).toBe(1);
    expect(isReady(a)).toBe(true);
    net.run(3_000);
    expect(net.fromPeer(a, { name: 'b', ...from }, PING)).toEqual([{ kind: 'topologyRequest' }]);
  });

  // @rule 11
  it('a node is not ready for as long as more nodes use another generation than its own', () => {
    const net = readyNet(TOPOLOGY, {}, ['a']);
    const a = net.pod('a');
    const founded = { ...TOPOLOGY, generation: FORMER };
    const from = { epoch: 1, topology: ring(founded).digest, toBoot: a.boot };
    const response: Message = { kind: 'topologyResponse', document: encodeTopology(founded) };
    net.fromPeer(a, { name: 'b', ...from }, response);
    expect(isReady(a)).toBe(true);
    net.fromPeer(a, { name: 'c', ...from }, response);
    expect(a.node.readiness).toMatchObject({ ready: false, checks: { current: false, consistent: true } });
    net.fromPeer(a, { name: 'c', ...from }, response);
    expect(net.events('a').filter((event) => event === 'disk_of_former_cluster')).toHaveLength(1);
    const { epoch, topology } = a;
    net.fromPeer(a, { name: 'c', epoch, topology }, PING);
    expect(isReady(a)).toBe(true);
  });

  it('a node without a topology is at epoch 0, and a coordinator at epoch 0 gets the topology on request', () => {
    const net = readyNet(TOPOLOGY);
    const replies = net.fromCoordinator(
      net.pod('a'),
      { kind: 'topologyRequest' },
      { epoch: 0, topology: NO_TOPOLOGY, toBoot: undefined },
    );
    expect(replies).toEqual([{ kind: 'topologyResponse', document: encodeTopology(TOPOLOGY) }]);
    expect(new Net().start('a')).toMatchObject({ epoch: 0, topology: NO_TOPOLOGY });
  });
});

describe('two processes under one name', () => {
  it('a node raises identity_clone when another process with its name acknowledges its heartbeat', () => {
    const net = readyNet(TOPOLOGY);
    const a = net.pod('a');
    const { epoch, topology, boot } = a;
    const heartbeatAck = net.fromCoordinator(a, HEARTBEAT)[0];
    expect(heartbeatAck?.kind).toBe('heartbeatAck');
    if (heartbeatAck !== undefined)
      net.fromPeer(a, { name: 'a', toBoot: boot, epoch, topology }, heartbeatAck);
    expect(net.events('a')).toEqual(['identity_clone']);
  });

  it('late messages from the previous boot of a node raise no clone alarm', () => {
    const net = readyNet(TOPOLOGY);
    net.fromCoordinator(net.pod('a'), HEARTBEAT);
    net.handle(net.pod('a'), { kind: 'bus', up: true });
    net.start('a', { store: net.pod('a').store });
    net.run(3000);
    expect(net.logs.filter(({ level }) => level === 'alarm')).toEqual([]);
    expect(isReady(net.pod('a'))).toBe(true);
  });

  it('a node ignores gossip sent under its own name', () => {
    const net = readyNet(TOPOLOGY);
    const { epoch, topology } = net.pod('a');
    expect(net.fromPeer(net.pod('a'), { name: 'a', epoch, topology }, PING)).toEqual([]);
  });
});

describe('gossip', () => {
  it('gossip detects that a member is down, and that it is back', () => {
    const net = readyNet(TOPOLOGY);
    net.crash('c');
    net.run(30_000);
    const seen = () =>
      net
        .fromCoordinator(net.pod('a'), HEARTBEAT)
        .flatMap((reply) => (reply.kind === 'heartbeatAck' ? reply.members : []));
    expect(seen().map(({ name, status }) => `${name} ${status}`)).toEqual(['a alive', 'b alive', 'c down']);
    start(net, 'c');
    net.run(30_000);
    expect(seen().map(({ status }) => status)).toEqual(['alive', 'alive', 'alive']);
    expect(net.events('a').filter((event) => event === 'member_changed').length).toBeGreaterThan(1);
  });
});
