// @rule 58
import { TIMEOUT_MS_MAX } from '@circlet/shared/protocol/limits.ts';
import { expect, it } from 'vitest';
import { OWNERS, ScriptedEnv } from '../../../testing/scripted-env.ts';
import type { ClusterState } from '../cluster/cluster-state.ts';
import type { Cycle } from '../cycle.ts';
import { NodeGates } from './node-gates.ts';

it('an absent node is awaited only until the longest timeout has passed', () => {
  const env = new ScriptedEnv();
  const isAnyAwaitedAt = (nowMs: number) => {
    env.nowMs = nowMs;
    const members = OWNERS.map((name) => env.node(name));
    return new NodeGates({ nowMs } as Cycle, { members } as unknown as ClusterState).isAnyAwaited;
  };
  expect(isAnyAwaitedAt(0)).toBe(false);
  env.node('a').absence.onRequest(0);
  env.node('a').markMissing();
  expect([1, TIMEOUT_MS_MAX / 2, TIMEOUT_MS_MAX].map(isAnyAwaitedAt)).toEqual([true, true, false]);
});
