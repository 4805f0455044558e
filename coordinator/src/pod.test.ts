import { MemoryBus } from '@circlet/shared/io/memory-bus.ts';
import type { HostEffect, HostEvent } from '@circlet/shared/host/host.ts';
import { addressOf } from '@circlet/shared/protocol/frame.ts';
import { encodeTopology, type Topology } from '@circlet/shared/ring/topology.ts';
import { expect, it, onTestFinished } from 'vitest';
import { nodeReport } from '../testing/node-report.ts';
import { KEY, OWNERS, QUORUM, TOPOLOGY } from '../testing/scripted-env.ts';
import { objectParams } from './http/parse/quorum-params.ts';
import { hostFakeNode, podOn, type FakeNode } from '../testing/pod.ts';

/** A storage node that responds only to topology requests. */
class TopologySource implements FakeNode {
  readonly mutations = 0;
  private readonly topology: Topology;

  constructor(topology: Topology) {
    this.topology = topology;
  }

  handle(event: HostEvent<never>): readonly HostEffect<never, never>[] {
    if (event.kind !== 'message' || event.message.kind !== 'topologyRequest') return [];
    const document = encodeTopology(this.topology);
    return [{ kind: 'send', to: addressOf(event.from), message: { kind: 'topologyResponse', document } }];
  }
}

// @rule 24
it('the default quorum is a majority of the configured N, even with fewer members (rule 24)', async () => {
  const bus = new MemoryBus();
  const members = TOPOLOGY.members.slice(0, 2);
  const source = hostFakeNode(
    bus,
    'a',
    new TopologySource({ ...TOPOLOGY, replicas: 5, members, owners: [[0, 1]] }),
  );
  const pod = podOn(bus);
  await expect.poll(() => pod.cluster.ring?.topology.members).toHaveLength(2);
  expect(pod.cluster.replicas).toBe(5);
  expect(objectParams('', pod.cluster.replicas).quorum).toMatchObject({ r: 3, w: 3 });
  pod.stop();
  source.stop();
});

it('an explanation reports the nodes that were skipped at the start, even if their readiness has changed since', async () => {
  const bus = new MemoryBus();
  const source = new TopologySource(TOPOLOGY);
  let isSubmitted = false;
  const hosts = OWNERS.map((name) =>
    hostFakeNode(bus, name, {
      mutations: 0,
      handle: (event, now) => {
        if (event.kind !== 'message' || event.message.kind !== 'heartbeat') return source.handle(event);
        const ready = name === 'c' ? isSubmitted : !isSubmitted;
        const report = nodeReport({ sentMs: event.message.sentMs, monoMs: Math.floor(now.monoMs), ready });
        return [{ kind: 'send', to: addressOf(event.from), message: { kind: 'heartbeatAck', ...report } }];
      },
    }),
  );
  const pod = podOn(bus);
  onTestFinished(() => [pod, ...hosts].forEach((each) => each.stop()));
  const readiness = () => OWNERS.map((name) => pod.cluster.node(name)?.lastReport?.ready);
  await expect.poll(() => readiness()).toEqual([true, true, false]);
  const quorum = { ...QUORUM, timeoutMs: 1_500 };
  const response = pod.submit({
    kind: 'get',
    key: KEY,
    quorum,
    atMs: 0,
    atLeast: undefined,
    isExplained: true,
  });
  isSubmitted = true;
  const owners = (await response).reports?.[0]?.nodes.slice(0, 3);
  expect(owners?.map(({ skipped }) => skipped)).toEqual([undefined, undefined, 'not_ready']);
});
