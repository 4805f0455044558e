import type { Address } from '@circlet/shared/host/machine.ts';
import type { DiscardResponse } from '@circlet/shared/protocol/hint-discard.ts';
import type { Message } from '@circlet/shared/protocol/message.ts';
import { Ring } from '@circlet/shared/ring/topology.ts';
import { beforeEach, expect, it } from 'vitest';
import type { CoordinatorResponse } from '../responses.ts';
import { HintDiscards } from './hint-discards.ts';
import { DIGEST_KEY, TOPOLOGY } from '../../../testing/scripted-env.ts';
import { type CoordinatorTimer, Step } from '../step.ts';

/** The test is the holders, the clock and the operators. */
class OperationEnv extends Step {
  ring: Ring | undefined = new Ring(TOPOLOGY, DIGEST_KEY);
  readonly gone = new Set<string>();
  readonly sent: { readonly to: string; readonly ask: Message }[] = [];
  readonly woken: number[] = [];
  readonly answers: [number, CoordinatorResponse][] = [];

  isUsable(name: string): boolean {
    return !this.gone.has(name);
  }

  override send({ name: to }: Address, ask: Message): void {
    this.sent.push({ to, ask });
  }

  override wake(_: number, timer: CoordinatorTimer): void {
    if (timer.kind === 'loss') this.woken.push(timer.messageId);
  }

  override respond(id: number, answer: CoordinatorResponse): void {
    this.answers.push([id, answer]);
  }
}

let env: OperationEnv;
let losses: HintDiscards;
beforeEach(() => {
  env = new OperationEnv();
  losses = new HintDiscards(env, env);
});

const TOLD: DiscardResponse = { id: 1, status: 'shown', previewId: 5, keys: 3, bytes: 30, oldestAgeMs: 300 };
const ask = (id = 1, look?: number) => losses.begin({ id, holder: 'd', target: 'a', look });

it('asks the holder alone, and its answer is the answer', () => {
  ask(1, 5);
  expect(env.sent).toEqual([{ to: 'd', ask: { kind: 'discardRequest', id: 1, target: 'a', previewId: 5 } }]);
  losses.onResponse('e', TOLD);
  losses.onResponse('d', { ...TOLD, id: 0 });
  expect(env.answers).toEqual([]);
  losses.onResponse('d', TOLD);
  losses.onResponse('d', TOLD);
  losses.expire(1);
  const { id: _, ...told } = TOLD;
  expect(env.answers).toEqual([[1, { kind: 'loss', ...told }]]);
});

it('says why there is no answer', () => {
  const { ring } = env;
  env.ring = undefined;
  ask(1);
  env.ring = ring;
  env.gone.add('d');
  ask(2);
  env.gone.clear();
  expect(env.sent).toEqual([]);
  ask(3);
  losses.onUndelivered('e', [1]);
  losses.onUndelivered('d', [0, 1]);
  ask(4);
  expect(env.woken).toEqual([1, 2]);
  losses.expire(2);
  expect(env.answers).toEqual(
    ['not_ready', 'unreachable', 'unreachable', 'silent'].map((why, i) => [i + 1, { kind: 'untold', why }]),
  );
});

it('has so many questions under way and no more', () => {
  for (let id = 0; id < 17; id++) ask(id);
  expect(env.answers).toEqual([[16, { kind: 'untold', why: 'overloaded' }]]);
  losses.onResponse('d', TOLD);
  ask(17);
  expect(env.sent).toHaveLength(17);
});
