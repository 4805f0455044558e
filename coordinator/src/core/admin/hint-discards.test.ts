import type { Address } from '@circlet/shared/host/machine.ts';
import type { DiscardResponse } from '@circlet/shared/protocol/hint-discard.ts';
import type { Message } from '@circlet/shared/protocol/message.ts';
import { Ring } from '@circlet/shared/ring/topology.ts';
import { beforeEach, expect, it } from 'vitest';
import type { CoordinatorResponse } from '../responses.ts';
import { HintDiscards } from './hint-discards.ts';
import { DIGEST_KEY, TOPOLOGY } from '../../../testing/scripted-env.ts';
import { type CoordinatorTimer, Step } from '../step.ts';

/** A step in which the test plays the hint holders, the clock and the operators. */
class FakeStep extends Step {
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
    if (timer.kind === 'discard') this.woken.push(timer.messageId);
  }

  override respond(id: number, response: CoordinatorResponse): void {
    this.responses.push([id, response]);
  }
}

let step: FakeStep;
let discards: HintDiscards;
beforeEach(() => {
  step = new FakeStep();
  discards = new HintDiscards(step, step);
});

const RESPONSE: DiscardResponse = {
  id: 1,
  status: 'shown',
  previewId: 5,
  keys: 3,
  bytes: 30,
  oldestAgeMs: 300,
};
const discard = (id = 1, previewId?: number) => discards.begin({ id, holder: 'd', target: 'a', previewId });

it('a hint discard request goes only to the holder, whose response is returned once', () => {
  discard(1, 5);
  expect(step.sent).toEqual([
    { to: 'd', request: { kind: 'discardRequest', id: 1, target: 'a', previewId: 5 } },
  ]);
  discards.onResponse('e', RESPONSE);
  discards.onResponse('d', { ...RESPONSE, id: 0 });
  expect(step.responses).toEqual([]);
  discards.onResponse('d', RESPONSE);
  discards.onResponse('d', RESPONSE);
  discards.expire(1);
  const { id: _, ...fields } = RESPONSE;
  expect(step.responses).toEqual([[1, { kind: 'discard', ...fields }]]);
});

it('a hint discard request that gets no response reports why', () => {
  const { ring } = step;
  step.ring = undefined;
  discard(1);
  step.ring = ring;
  step.gone.add('d');
  discard(2);
  step.gone.clear();
  expect(step.sent).toEqual([]);
  discard(3);
  discards.onUndelivered('e', [1]);
  discards.onUndelivered('d', [0, 1]);
  discard(4);
  expect(step.woken).toEqual([1, 2]);
  discards.expire(2);
  expect(step.responses).toEqual(
    ['not_ready', 'unreachable', 'unreachable', 'silent'].map((why, i) => [
      i + 1,
      { kind: 'noResponse', why },
    ]),
  );
});

it('a coordinator has at most 16 hint discard requests in flight', () => {
  for (let id = 0; id < 17; id++) discard(id);
  expect(step.responses).toEqual([[16, { kind: 'noResponse', why: 'overloaded' }]]);
  discards.onResponse('d', RESPONSE);
  discard(17);
  expect(step.sent).toHaveLength(17);
});
