import { emptyContext } from '@circlet/shared/causality/context.ts';
import { Ring } from '@circlet/shared/ring/topology.ts';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { Quorum } from '../client.ts';
import {
  DIGEST_KEY,
  FALLBACKS,
  idOf,
  OWNERS,
  QUORUM,
  ScriptedEnv,
  TRANSITION_REPLICAS,
  sibling,
  stateWith,
  TOPOLOGY,
} from '../../../testing/scripted-env.ts';
import { begin, contexts, failure, merges, type ScriptedWrite } from '../../../testing/scripted-write.ts';

type Seconds = ScriptedEnv['transitionReplicas'];

/** The slot of b moves to f. */
const B_TO_F: Seconds = [undefined, 'f', undefined];
/** There is to be a fourth copy, on f. */
const FOURTH: Seconds = [undefined, undefined, undefined, 'f'];

function deskWith(seconds: Seconds, up?: readonly string[]): ScriptedEnv {
  const env = new ScriptedEnv(up);
  env.transitionReplicas = seconds;
  return env;
}

const owed = (writing: ScriptedWrite) => merges(writing).map(({ node, hintSlots }) => [node, hintSlots]);

describe('a write while a slot moves', () => {
  it('goes to its second node too, as a copy of its own', () => {
    const writing = begin({}, deskWith(['g', 'f', undefined]));
    writing.env.replyToLead(writing.operation, 'a');
    expect(owed(writing)).toEqual([
      ['b', 0],
      ['c', 0],
      ['g', 0],
      ['f', 0],
    ]);
  });

  // @rule 10
  it.each([
    ['b', 'f'],
    ['f', 'b'],
  ])('counts it once, when %s has it and %s too', (first, then) => {
    const writing = begin({}, deskWith(B_TO_F));
    const { env, operation } = writing;
    env.replyToLead(operation, 'a');
    env.replyToMerges(operation, first);
    expect(writing.results).toEqual([]);
    env.replyToMerges(operation, then);
    expect(contexts(writing)).toHaveLength(1);
    // Its owner and its second are one copy of three.
    const all = begin({ w: 3 }, deskWith(B_TO_F));
    all.env.replyToLead(all.operation, 'a');
    for (const node of ['b', 'f']) all.env.replyToMerges(all.operation, node);
    expect(all.results).toEqual([]);
  });

  // @rule 10
  it('does not count a lead whose second has not got it', () => {
    const writing = begin({ w: 1 }, deskWith(['f', undefined, undefined]));
    writing.env.replyToLead(writing.operation, 'a');
    expect(writing.results).toEqual([]);
    writing.env.replyToMerges(writing.operation, 'f');
    expect(contexts(writing)).toHaveLength(1);
  });

  it('waits for the second that is late, and counts it when it comes', () => {
    const writing = begin({ w: 3, sloppy: false }, deskWith(B_TO_F));
    const { env, operation } = writing;
    env.replyToLead(operation, 'a');
    for (const node of ['b', 'c']) env.replyToMerges(operation, node);
    env.advance(operation, 1_600);
    expect(env.requests(4)).toEqual(['d merge']);
    env.replyToMerges(operation, 'f');
    expect(contexts(writing)).toHaveLength(1);
  });

  it('asks for both nodes of an owner that must have it', () => {
    const writing = begin({ w: 1, pw: 2 }, deskWith(B_TO_F));
    const { env, operation } = writing;
    env.replyToLead(operation, 'a');
    env.replyToMerges(operation, 'b');
    expect(writing.results).toEqual([]);
    env.replyToMerges(operation, 'f');
    expect(contexts(writing)).toHaveLength(1);
  });
});

describe('a node of a slot that moves and cannot be reached', () => {
  it.each([
    ['f', ['a', 'b', 'c', 'd', 'e']],
    ['b', ['a', 'c', 'd', 'e', 'f']],
  ])('has a fallback like any other: %s', (_, up) => {
    const writing = begin({ w: 3 }, deskWith(B_TO_F, up));
    const { env, operation } = writing;
    env.replyToLead(operation, 'a');
    expect(owed(writing)).toContainEqual(['d', 0b010]);
    for (const node of ['b', 'c', 'f']) if (up.includes(node)) env.replyToMerges(operation, node);
    expect(writing.results).toEqual([]);
    env.replyToMerges(operation, 'd');
    expect(contexts(writing)).toHaveLength(1);
  });

  it('makes the slot count for W, and never for PW nor where only owners do', () => {
    const up = ['a', 'b', 'c', 'd', 'e'];
    const cases: readonly (readonly [Partial<Quorum>, object])[] = [
      [
        { w: 1, pw: 3 },
        { need: 3, got: 2, from: 'owners' },
      ],
      [
        { w: 3, sloppy: false },
        { need: 3, got: 2, from: 'owners' },
      ],
    ];
    for (const [quorum, expected] of cases) {
      const writing = begin(quorum, deskWith(B_TO_F, up));
      expect(failure(writing)).toMatchObject([{ ...expected, outcome: 'none' }]);
      expect(writing.env.sent).toEqual([]);
    }
  });

  it('has one also when it refuses, whose copy makes the slot count for W and not for PW', () => {
    const refused = (quorum: Partial<Quorum>) => {
      const writing = begin({ w: 3, ...quorum }, deskWith(B_TO_F));
      const { env, operation } = writing;
      env.replyToLead(operation, 'a');
      for (const node of ['b', 'c']) env.replyToMerges(operation, node);
      env.refuse(operation, 'f', 'merge', 'busy');
      expect(owed(writing).at(-1)).toEqual(['d', 0b010]);
      return writing;
    };
    const any = refused({});
    expect(any.results).toEqual([]);
    any.env.replyToMerges(any.operation, 'd');
    expect(contexts(any)).toHaveLength(1);
    const owners = { need: 3, got: 2, from: 'owners', outcome: 'unknown' };
    expect(failure(refused({ pw: 3 }))).toMatchObject([owners]);
    expect(failure(refused({ sloppy: false }))).toMatchObject([owners]);
  });

  it('has one of its own when the other cannot be reached either', () => {
    const writing = begin({ w: 3 }, deskWith(B_TO_F, ['a', 'c', 'd', 'e']));
    const { env, operation } = writing;
    env.replyToLead(operation, 'a');
    expect(owed(writing)).toEqual([
      ['d', 0b010],
      ['c', 0],
      ['e', 0b010],
    ]);
    for (const node of ['c', 'd']) env.replyToMerges(operation, node);
    expect(writing.results).toEqual([]);
    env.replyToMerges(operation, 'e');
    expect(contexts(writing)).toHaveLength(1);
  });

  it('makes the slot count for nothing when nobody stands in for it', () => {
    const early = begin({ w: 3 }, deskWith(B_TO_F, ['a', 'b', 'c']));
    expect(failure(early)).toMatchObject([{ need: 3, got: 2, outcome: 'none' }]);
    const late = begin({ w: 3 }, deskWith(B_TO_F, ['a', 'b', 'c', 'd', 'f']));
    const { env, operation } = late;
    env.replyToLead(operation, 'a');
    for (const node of ['b', 'c']) env.replyToMerges(operation, node);
    env.refuse(operation, 'f', 'merge', 'not_ready');
    expect(env.requests(4)).toEqual(['d merge']);
    env.refuse(operation, 'd', 'merge', 'busy');
    expect(failure(late)).toMatchObject([{ need: 3, got: 2, outcome: 'unknown' }]);
  });
});

describe('a slot that is being added', () => {
  it('gets its copy, and neither counts nor keeps anybody waiting', () => {
    const writing = begin({ w: 3 }, deskWith(FOURTH));
    const { env, operation } = writing;
    env.replyToLead(operation, 'a');
    expect(owed(writing)).toContainEqual(['f', 0]);
    for (const node of ['f', 'b']) env.replyToMerges(operation, node);
    expect(writing.results).toEqual([]);
    env.replyToMerges(operation, 'c');
    expect(contexts(writing)).toHaveLength(1);
    const without = begin({ w: 3 }, deskWith(FOURTH));
    without.env.replyToLead(without.operation, 'a');
    for (const node of ['b', 'c']) without.env.replyToMerges(without.operation, node);
    expect(contexts(without)).toHaveLength(1);
    expect(without.env.finishedAtMs).toBe(0);
  });

  it('has nobody to stand in for it', () => {
    const away = begin({}, deskWith(FOURTH, ['a', 'b', 'c', 'd', 'e']));
    away.env.replyToLead(away.operation, 'a');
    const refused = begin({}, deskWith(FOURTH));
    refused.env.replyToLead(refused.operation, 'a');
    refused.env.refuse(refused.operation, 'f', 'merge', 'busy');
    const silent = begin({ w: 3 }, deskWith(FOURTH));
    silent.env.replyToLead(silent.operation, 'a');
    silent.env.replyToMerges(silent.operation, 'b');
    silent.operation.onNodeGone(silent.env, 'f');
    for (const { env } of [away, refused, silent])
      for (const node of FALLBACKS) expect(env.sent.map((each) => each.node)).not.toContain(node);
  });

  it('is not waited for when it is silent and W cannot be met', () => {
    const writing = begin({ w: 3, sloppy: false }, deskWith(FOURTH));
    const { env, operation } = writing;
    env.replyToLead(operation, 'a');
    operation.onNodeGone(env, 'f');
    env.replyToMerges(operation, 'b');
    env.refuse(operation, 'c', 'merge', 'not_ready');
    expect(failure(writing)).toMatchObject([{ need: 3, got: 2, from: 'owners', outcome: 'unknown' }]);
  });
});

describe('the second node of a slot', () => {
  it('never leads, however fast it is and whoever is gone', () => {
    const fast = deskWith(['f', undefined, undefined]);
    for (let i = 0; i < 20; i++) {
      for (const node of OWNERS) fast.node(node).writes.add(40);
      fast.node('f').writes.add(1);
    }
    expect(begin({}, fast).env.requests()).toEqual(['a lead']);
    const alone = begin({ w: 1 }, deskWith(['f', 'g', undefined], ['f', 'g', 'd', 'e']));
    expect(alone.env.requests()).toEqual(['d lead']);
    const none = begin({ w: 1 }, deskWith(['f', undefined, undefined], ['f']));
    expect(none.env.requests()).toEqual([]);
    expect(failure(none)).toMatchObject([{ code: 'quorum_unavailable', outcome: 'none' }]);
  });

  it('is passed over for a fallback when all owners have refused, and then for nobody', () => {
    const sloppy = begin({ w: 1 }, deskWith(['f', undefined, undefined]));
    for (const node of [...OWNERS, ...FALLBACKS])
      sloppy.env.refuse(sloppy.operation, node, 'lead', 'not_ready');
    expect(sloppy.env.requests()).toEqual(['a lead', 'b lead', 'c lead', 'd lead', 'e lead']);
    expect(failure(sloppy)).toMatchObject([{ code: 'quorum_unavailable', outcome: 'none' }]);
    const strict = begin({ w: 1, sloppy: false }, deskWith(['f', undefined, undefined]));
    for (const node of OWNERS) strict.env.refuse(strict.operation, node, 'lead', 'not_ready');
    expect(strict.env.requests()).toEqual(['a lead', 'b lead', 'c lead']);
    expect(failure(strict)).toMatchObject([{ code: 'quorum_unavailable', outcome: 'none' }]);
  });
});

describe('a write under which a move begins', () => {
  it('is sent to everybody again, the second nodes among them, and counts by the new rule', () => {
    const writing = begin({ w: 3 });
    const { env, operation } = writing;
    env.replyToLead(operation, 'a');
    env.replyToMerges(operation, 'b');
    env.transitionReplicas = B_TO_F;
    operation.restart(env);
    expect(env.requests(3)).toEqual(['a merge', 'b merge', 'c merge', 'f merge']);
    for (const node of OWNERS) env.replyToMerges(operation, node);
    expect(writing.results).toEqual([]);
    env.replyToMerges(operation, 'f');
    expect(contexts(writing)).toHaveLength(1);
  });

  it('counts by the old rule again when it ends', () => {
    const writing = begin({ w: 3 }, deskWith(B_TO_F));
    const { env, operation } = writing;
    env.replyToLead(operation, 'a');
    env.transitionReplicas = [];
    operation.restart(env);
    expect(env.requests(4)).toEqual(['a merge', 'b merge', 'c merge']);
    for (const node of OWNERS) env.replyToMerges(operation, node);
    expect(contexts(writing)).toHaveLength(1);
    expect(env.finishedAtMs).toBe(0);
  });
});

describe('whoever is there, answers and refuses, in any order', () => {
  const node = fc.constantFrom(undefined, ...TRANSITION_REPLICAS);
  const seconds = fc
    .array(node, { maxLength: 4 })
    .filter((its) => new Set(its.filter(Boolean)).size === its.filter(Boolean).length);
  const quorums = fc.record({
    w: fc.integer({ min: 1, max: 3 }),
    pw: fc.nat({ max: 3 }),
    sloppy: fc.boolean(),
  });
  const up = fc.subarray([...OWNERS, ...FALLBACKS, ...TRANSITION_REPLICAS], { minLength: 1 });
  const steps = fc.array(fc.record({ pick: fc.nat(), isRefused: fc.boolean() }), { maxLength: 30 });

  /** Every node of the slot has it, or a fallback does in its stead: as many copies as the slot has nodes. */
  function isMet(env: ScriptedEnv, acked: ReadonlySet<string>, { w, pw, sloppy }: Quorum): boolean {
    const slots = OWNERS.map((owner, slot) => {
      const its = [owner, env.transitionReplicas[slot]].filter((name) => name !== undefined);
      const hints = env.sent.filter(
        ({ request }) =>
          (request.kind === 'lead' || request.kind === 'merge') && request.hintSlots === 1 << slot,
      );
      const own = its.filter((name) => acked.has(name)).length;
      const stoodIn = FALLBACKS.filter(
        (name) => acked.has(name) && hints.some((each) => each.node === name),
      ).length;
      return { isOwn: own === its.length, isWhole: own + stoodIn >= its.length };
    });
    const own = slots.filter(({ isOwn }) => isOwn).length;
    const whole = slots.filter(({ isWhole }) => isWhole).length;
    return own >= pw && (sloppy ? whole : own) >= w;
  }

  it('a write is done exactly when enough slots have it on all their nodes, and fails only when they never will', () => {
    fc.assert(
      fc.property(seconds, quorums, up, steps, (moving, quorum, reachable, script) => {
        const writing = begin(quorum, deskWith(moving, reachable));
        const { env, operation, results } = writing;
        const acked = new Set<string>();
        const refused = new Set<string>();
        for (let i = 0; ; i++) {
          const open = env.sent.filter(({ node: name }) => !acked.has(name) && !refused.has(name));
          // When the script is over, whoever is still asked has it.
          const { pick, isRefused } = script[i] ?? { pick: 0, isRefused: false };
          const next = open[pick % Math.max(1, open.length)];
          if (next === undefined) break;
          (isRefused ? refused : acked).add(next.node);
          const { kind } = next.request;
          if (isRefused) env.refuse(operation, next.node, kind, 'busy');
          else if (kind === 'lead') env.replyToLead(operation, next.node);
          else env.replyToMerges(operation, next.node);
          const isWritten = results.some((result) => result.kind === 'written');
          expect(isWritten).toBe(isMet(env, acked, { ...QUORUM, ...quorum }));
        }
        expect(results).toHaveLength(1);
        env.advance(operation, 1_000);
        expect(env.finishedAtMs).toBeDefined();
        const leads = env.requests().filter((each) => each.endsWith('lead'));
        for (const second of TRANSITION_REPLICAS) expect(leads).not.toContain(`${second} lead`);
      }),
      { numRuns: 2_000 },
    );
  });
});

describe('a write when a topology has just brought members that are not ready yet', () => {
  const upTo = (up: readonly string[]) => {
    const env = deskWith(['f', 'g', undefined], up);
    env.awaitsMembers = true;
    return begin({ sloppy: false }, env);
  };

  it('waits for them, and is done when they are', () => {
    const writing = upTo(['a', 'b', 'c']);
    const { env, operation } = writing;
    expect([env.sent, writing.results]).toEqual([[], []]);
    for (const node of ['f', 'g']) env.bringUp(node);
    env.awaitsMembers = false;
    env.advance(operation, 20);
    env.replyToLead(operation, 'a');
    for (const node of ['b', 'c', 'f', 'g']) env.replyToMerges(operation, node);
    expect(contexts(writing)).toHaveLength(1);
  });

  it('waits for them, though it was found to be done already and there have been reap rounds', () => {
    const env = deskWith(['f', 'g', undefined], ['a', 'b', 'c']);
    env.awaitsMembers = true;
    env.ring = new Ring(
      { ...TOPOLOGY, epoch: 3, reaped: { atMs: 0, expiredMs: 0, epochs: [1] } },
      DIGEST_KEY,
    );
    const state = stateWith(sibling('X', 'a', 1, 0));
    const context = {
      history: state.history,
      writes: [{ writeId: idOf('X'), singleAttempt: false }],
      epoch: 3,
    };
    const writing = begin({ sloppy: false }, env, {}, emptyContext, { state, context, atMs: 0 });
    for (const node of ['f', 'g']) env.bringUp(node);
    env.advance(writing.operation, 20);
    for (const node of [...OWNERS, 'f', 'g']) env.replyToMerges(writing.operation, node);
    expect(contexts(writing)).toMatchObject([{ epoch: 3 }]);
  });

  it('is refused when nobody waits for them any more, and nothing of it has been sent', () => {
    const writing = upTo(['a', 'b', 'c']);
    const { env, operation } = writing;
    env.advance(operation, 20);
    expect(writing.results).toEqual([]);
    env.awaitsMembers = false;
    env.advance(operation, 20);
    expect(failure(writing)).toMatchObject([{ code: 'quorum_unavailable', outcome: 'none' }]);
    expect(env.sent).toEqual([]);
  });

  it('is refused at its deadline', () => {
    const writing = upTo(['a', 'b', 'c']);
    writing.env.advance(writing.operation, QUORUM.timeoutMs);
    expect(failure(writing)).toMatchObject([{ outcome: 'none' }]);
    expect(writing.env.sent).toEqual([]);
  });
});
