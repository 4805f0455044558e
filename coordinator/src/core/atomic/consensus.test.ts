import { positionOf } from '@circlet/shared/ring/position.ts';
import { expect, it } from 'vitest';
import { KEY, ScriptedEnv } from '../../../testing/scripted-env.ts';
import { majorityOfOwners } from '../request/quorum.ts';
import { commandOf } from './command.ts';
import { ConsensusOperation, type ConsensusReport } from './consensus.ts';
import { KnownLeads } from './known-leads.ts';
import { scopeOf } from './scope.ts';

/** A delete that has been proposed to its lead, a. */
function proposedToA() {
  const env = new ScriptedEnv();
  const reports: ConsensusReport[] = [];
  const scope = scopeOf('internal', { atMs: 0, timeoutMs: 5_000 }, env.nowMs);
  const operation = new ConsensusOperation({
    id: 1,
    key: KEY,
    position: positionOf(KEY),
    command: commandOf(scope, KEY, { kind: 'delete', condition: undefined, identity: undefined }),
    quorum: majorityOfOwners(3, scope.timeoutMs),
    deadlineMs: scope.deadlineMs,
    knownLeads: new KnownLeads(),
    tracedFor: undefined,
    report: (report) => reports.push(report),
  });
  operation.begin(env);
  return { env, operation, reports };
}

/** The first lead stays silent, so that b is asked. */
function passedOverToB() {
  const { env, operation, reports } = proposedToA();
  env.advance(operation, 1_250);
  expect(env.requests()).toEqual(['a propose', 'b propose']);
  return { env, operation, reports };
}

// @rule 31
it('a write that an earlier lead may have applied asks a busy lead again', () => {
  const { env, operation, reports } = passedOverToB();
  env.refuse(operation, 'b', 'propose', 'busy');
  env.advance(operation, 200);
  expect(reports).toEqual([]);
  expect(env.requests(2)).toEqual(['b propose']);
});

// @rule 31
it('a write that every lead so far has refused as busy fails without effect', () => {
  const { env, operation, reports } = passedOverToB();
  env.refuse(operation, 'a', 'propose', 'busy');
  env.refuse(operation, 'b', 'propose', 'busy');
  expect(reports).toMatchObject([{ failure: { code: 'overloaded', outcome: 'none' } }]);
});

// @rule 31
it('a lead that was passed over for being late leads again when the others fail', () => {
  const { env, operation } = proposedToA();
  operation.onStuck(env, 'a', env.lastRequest('a', 'propose').id);
  env.refuse(operation, 'a', 'propose', 'busy');
  for (const node of ['b', 'c']) env.refuse(operation, node, 'propose', 'not_ready');
  expect(env.requests()).toEqual(['a propose', 'b propose', 'c propose', 'a propose']);
});
