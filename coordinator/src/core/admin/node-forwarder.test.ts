import type { Address } from '@circlet/shared/host/machine.ts';
import type { Message } from '@circlet/shared/protocol/message.ts';
import { Ring } from '@circlet/shared/ring/topology.ts';
import { beforeEach, expect, it } from 'vitest';
import type { CoordinatorResponse } from '../responses.ts';
import { NodeForwarder } from './node-forwarder.ts';
import { DIGEST_KEY, TOPOLOGY } from '../../../testing/scripted-env.ts';
import { type CoordinatorTimer, CoordinatorCycle } from '../cycle.ts';

/** A step in which the test plays the storage nodes, the clock and the operators. */
class FakeStep extends CoordinatorCycle {
  ring: Ring | undefined = new Ring(TOPOLOGY, DIGEST_KEY);
  readonly gone = new Set<string>();
  readonly sent: { readonly to: string; readonly request: Message }[] = [];
  readonly woken: number[] = [];
  readonly responses: [number, CoordinatorResponse][] = [];

  isUsable(name: string): boolean {
    return !this.gone.has(name);
  }

  override send({ name: to }: Address, request: Message): void {
    this.sent.push({ to, request });
  }

  override wake(_: number, timer: CoordinatorTimer): void {
    if (timer.kind === 'nodeRequest') this.woken.push(timer.messageId);
  }

  override respond(id: number, response: CoordinatorResponse): void {
    this.responses.push([id, response]);
  }
}

let cycle: FakeStep;
let requests: NodeForwarder;
beforeEach(() => {
  cycle = new FakeStep();
  requests = new NodeForwarder(cycle, cycle);
});

const RESPONSE = {
  kind: 'discard',
  status: 'shown',
  previewId: 5,
  keys: 3,
  bytes: 30,
  oldestAgeMs: 300,
} as const;
const discard = (id = 1, previewId?: number) =>
  requests.begin(id, 'd', (messageId) => ({ kind: 'discardRequest', id: messageId, target: 'a', previewId }));

it('an operator request goes only to its node, whose response is returned once', () => {
  discard(1, 5);
  expect(cycle.sent).toEqual([
    { to: 'd', request: { kind: 'discardRequest', id: 1, target: 'a', previewId: 5 } },
  ]);
  requests.onResponse('e', 1, RESPONSE);
  requests.onResponse('d', 0, RESPONSE);
  expect(cycle.responses).toEqual([]);
  requests.onResponse('d', 1, RESPONSE);
  requests.onResponse('d', 1, RESPONSE);
  requests.expire(1);
  expect(cycle.responses).toEqual([[1, RESPONSE]]);
});

it('an operator request to a node that gets no response reports why', () => {
  const { ring } = cycle;
  cycle.ring = undefined;
  discard(1);
  cycle.ring = ring;
  cycle.gone.add('d');
  discard(2);
  cycle.gone.clear();
  expect(cycle.sent).toEqual([]);
  discard(3);
  requests.onUndelivered('e', [1]);
  requests.onUndelivered('d', [0, 1]);
  discard(4);
  expect(cycle.woken).toEqual([1, 2]);
  requests.expire(2);
  expect(cycle.responses).toEqual(
    ['not_ready', 'unreachable', 'unreachable', 'silent'].map((why, i) => [
      i + 1,
      { kind: 'noResponse', why },
    ]),
  );
});

it('a coordinator has at most 16 operator requests to nodes in flight', () => {
  for (let id = 0; id < 17; id++) discard(id);
  expect(cycle.responses).toEqual([[16, { kind: 'noResponse', why: 'overloaded' }]]);
  requests.onResponse('d', 1, RESPONSE);
  discard(17);
  expect(cycle.sent).toHaveLength(17);
});
