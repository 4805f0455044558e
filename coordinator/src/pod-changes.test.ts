import { MemoryBus } from '@circlet/shared/io/memory-bus.ts';
import type { HostEffect, HostEvent } from '@circlet/shared/host/host.ts';
import type { Now } from '@circlet/shared/host/machine.ts';
import { addressOf } from '@circlet/shared/protocol/frame.ts';
import type { Message, MessageOf } from '@circlet/shared/protocol/message.ts';
import { encodeTopology } from '@circlet/shared/ring/topology.ts';
import { afterEach, expect, it } from 'vitest';
import { TOPOLOGY } from '../testing/scripted-env.ts';
import { nodeReport } from '../testing/memory-port.ts';
import { hostFakeNode, podOn, type FakeNode } from '../testing/pod.ts';

const document = encodeTopology(TOPOLOGY);

/** A member that responds to heartbeats, topology requests and operator requests. */
class Member implements FakeNode {
  readonly mutations = 0;
  readonly changeRequests: MessageOf<'changeRequest'>[] = [];

  handle(event: HostEvent<never>, now: Now): readonly HostEffect<never, never>[] {
    if (event.kind !== 'message') return [];
    const respondTo = this.respondTo(event.message, now);
    return respondTo === undefined ? [] : [{ kind: 'send', to: addressOf(event.from), message: respondTo }];
  }

  private respondTo(message: Message, now: Now): Message | undefined {
    if (message.kind === 'topologyRequest') return { kind: 'topologyResponse', document };
    if (message.kind === 'heartbeat')
      return {
        kind: 'heartbeatAck',
        ...nodeReport({ sentMs: message.sentMs, monoMs: Math.floor(now.monoMs) }),
      };
    if (message.kind === 'discardRequest') {
      const { id, previewId = 0 } = message;
      return { kind: 'discardResponse', id, status: 'shown', previewId, keys: 1, bytes: 2, oldestAgeMs: 3 };
    }
    if (message.kind !== 'changeRequest') return undefined;
    this.changeRequests.push(message);
    return {
      kind: 'changeResponse',
      id: message.id,
      status: 'planned',
      digest: 'd'.repeat(16),
      document,
      reason: '',
    };
  }
}

const cleanups: (() => void)[] = [];
afterEach(() => {
  for (const cleanup of cleanups.splice(0)) cleanup();
});

it('a coordinator pod carries operator requests to a member over the bus, and returns the responses', async () => {
  const bus = new MemoryBus();
  const member = new Member();
  const host = hostFakeNode(bus, 'b', member);
  const pod = podOn(bus);
  cleanups.push(
    () => pod.stop(),
    () => host.stop(),
  );
  const change = { verb: 'weight', names: ['a'], weight: 2 } as const;
  expect(await pod.change(change, undefined)).toEqual({ kind: 'noResponse', why: 'not_ready' });
  await expect.poll(() => pod.cluster.node('b').lastReport).toBeDefined();
  const discard = { holder: 'b', target: 'a', previewId: undefined };
  expect(await pod.discardHints(discard)).toMatchObject({ kind: 'discard', status: 'shown', keys: 1 });
  expect(await pod.discardHints({ ...discard, holder: 'c' })).toEqual({
    kind: 'noResponse',
    why: 'unreachable',
  });
  const [first, second] = await Promise.all([pod.change(change, undefined), pod.change(change, undefined)]);
  expect(first).toMatchObject({ kind: 'changeStatus', status: 'planned', document: TOPOLOGY });
  expect(second).toEqual({ kind: 'noResponse', why: 'overloaded' });
  expect(member.changeRequests).toMatchObject([{ ...change, commits: undefined }]);
});
