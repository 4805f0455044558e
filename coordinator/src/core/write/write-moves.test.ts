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

type TransitionReplicas = ScriptedEnv['transitionReplicas'];

/** The slot of b moves to f. */
const B_TO_F: TransitionReplicas = [undefined, 'f', undefined];
/** A fourth slot is being added, on f. */
const FOURTH: TransitionReplicas = [undefined, undefined, undefined, 'f'];

function envWith(transitionReplicas: TransitionReplicas, up?: readonly string[]): ScriptedEnv {
  const env = new ScriptedEnv(up);
  env.transitionReplicas = transitionReplicas;
  return env;
}

const hintSlotsSent = (write: ScriptedWrite) => merges(write).map(({ node, hintSlots }) => [node, hintSlots]);

describe('writes during a move', () => {
  it('a write also goes to the transition replicas, as a copy and not a hint', () => {
    const write = begin({}, envWith(['g', 'f', undefined]));
    write.env.replyToLead(write.operation, 'a');
    expect(hintSlotsSent(write)).toEqual([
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
  ])('a moving slot counts once, when %s and then %s have the write', (first, then) => {
    const write = begin({}, envWith(B_TO_F));
    const { env, operation } = write;
    env.replyToLead(operation, 'a');
    env.replyToMerges(operation, first);
    expect(write.results).toEqual([]);
    env.replyToMerges(operation, then);
    expect(contexts(write)).toHaveLength(1);
    // The owner and the transition replica are one copy of three.
    const all = begin({ w: 3 }, envWith(B_TO_F));
    all.env.replyToLead(all.operation, 'a');
    for (const node of ['b', 'f']) all.env.replyToMerges(all.operation, node);
    expect(all.results).toEqual([]);
  });

  // @rule 10
  it('a lead’s slot does not count until its transition replica has the write', () => {
    const write = begin({ w: 1 }, envWith(['f', undefined, undefined]));
    write.env.replyToLead(write.operation, 'a');
    expect(write.results).toEqual([]);
    write.env.replyToMerges(write.operation, 'f');
    expect(contexts(write)).toHaveLength(1);
  });

  it('a write counts a transition replica that replies late', () => {
    const write = begin({ w: 3, sloppy: false }, envWith(B_TO_F));
    const { env, operation } = write;
    env.replyToLead(operation, 'a');
    for (const node of ['b', 'c']) env.replyToMerges(operation, node);
    env.advance(operation, 1_600);
    expect(env.requests(4)).toEqual(['d merge']);
    env.replyToMerges(operation, 'f');
    expect(contexts(write)).toHaveLength(1);
  });

  it('pw needs both nodes of a moving slot', () => {
    const write = begin({ w: 1, pw: 2 }, envWith(B_TO_F));
    const { env, operation } = write;
    env.replyToLead(operation, 'a');
    env.replyToMerges(operation, 'b');
    expect(write.results).toEqual([]);
    env.replyToMerges(operation, 'f');
    expect(contexts(write)).toHaveLength(1);
  });
});

describe('unreachable nodes of a moving slot', () => {
  it.each([
    ['f', ['a', 'b', 'c', 'd', 'e']],
    ['b', ['a', 'c', 'd', 'e', 'f']],
  ])('an unreachable node of a moving slot gets a fallback: %s', (_, up) => {
    const write = begin({ w: 3 }, envWith(B_TO_F, up));
    const { env, operation } = write;
    env.replyToLead(operation, 'a');
    expect(hintSlotsSent(write)).toContainEqual(['d', 0b010]);
    for (const node of ['b', 'c', 'f']) if (up.includes(node)) env.replyToMerges(operation, node);
    expect(write.results).toEqual([]);
    env.replyToMerges(operation, 'd');
    expect(contexts(write)).toHaveLength(1);
  });

  it('a moving slot with an unreachable node does not count towards pw or a strict quorum', () => {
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
      const write = begin(quorum, envWith(B_TO_F, up));
      expect(failure(write)).toMatchObject([{ ...expected, outcome: 'none' }]);
      expect(write.env.sent).toEqual([]);
    }
  });

  it('a transition replica that refuses gets a fallback, whose copy counts towards W but not pw', () => {
    const refused = (quorum: Partial<Quorum>) => {
      const write = begin({ w: 3, ...quorum }, envWith(B_TO_F));
      const { env, operation } = write;
      env.replyToLead(operation, 'a');
      for (const node of ['b', 'c']) env.replyToMerges(operation, node);
      env.refuse(operation, 'f', 'merge', 'busy');
      expect(hintSlotsSent(write).at(-1)).toEqual(['d', 0b010]);
      return write;
    };
    const any = refused({});
    expect(any.results).toEqual([]);
    any.env.replyToMerges(any.operation, 'd');
    expect(contexts(any)).toHaveLength(1);
    const owners = { need: 3, got: 2, from: 'owners', outcome: 'unknown' };
    expect(failure(refused({ pw: 3 }))).toMatchObject([owners]);
    expect(failure(refused({ sloppy: false }))).toMatchObject([owners]);
  });

  it('each node of a moving slot gets its own fallback when both are unreachable', () => {
    const write = begin({ w: 3 }, envWith(B_TO_F, ['a', 'c', 'd', 'e']));
    const { env, operation } = write;
    env.replyToLead(operation, 'a');
    expect(hintSlotsSent(write)).toEqual([
      ['d', 0b010],
      ['c', 0],
      ['e', 0b010],
    ]);
    for (const node of ['c', 'd']) env.replyToMerges(operation, node);
    expect(write.results).toEqual([]);
    env.replyToMerges(operation, 'e');
    expect(contexts(write)).toHaveLength(1);
  });

  it('a moving slot does not count if one of its nodes has neither a copy nor a fallback', () => {
    const early = begin({ w: 3 }, envWith(B_TO_F, ['a', 'b', 'c']));
    expect(failure(early)).toMatchObject([{ need: 3, got: 2, outcome: 'none' }]);
    const late = begin({ w: 3 }, envWith(B_TO_F, ['a', 'b', 'c', 'd', 'f']));
    const { env, operation } = late;
    env.replyToLead(operation, 'a');
    for (const node of ['b', 'c']) env.replyToMerges(operation, node);
    env.refuse(operation, 'f', 'merge', 'not_ready');
    expect(env.requests(4)).toEqual(['d merge']);
    env.refuse(operation, 'd', 'merge', 'busy');
    expect(failure(late)).toMatchObject([{ need: 3, got: 2, outcome: 'unknown' }]);
  });
});

describe('slots that are being added', () => {
  it('a slot that is being added gets a copy, but neither counts nor delays the write', () => {
    const write = begin({ w: 3 }, envWith(FOURTH));
    const { env, operation } = write;
    env.replyToLead(operation, 'a');
    expect(hintSlotsSent(write)).toContainEqual(['f', 0]);
    for (const node of ['f', 'b']) env.replyToMerges(operation, node);
    expect(write.results).toEqual([]);
    env.replyToMerges(operation, 'c');
    expect(contexts(write)).toHaveLength(1);
    const without = begin({ w: 3 }, envWith(FOURTH));
    without.env.replyToLead(without.operation, 'a');
    for (const node of ['b', 'c']) without.env.replyToMerges(without.operation, node);
    expect(contexts(without)).toHaveLength(1);
    expect(without.env.finishedAtMs).toBe(0);
  });

  it('a slot that is being added gets no fallback', () => {
    const away = begin({}, envWith(FOURTH, ['a', 'b', 'c', 'd', 'e']));
    away.env.replyToLead(away.operation, 'a');
    const refused = begin({}, envWith(FOURTH));
    refused.env.replyToLead(refused.operation, 'a');
    refused.env.refuse(refused.operation, 'f', 'merge', 'busy');
    const silent = begin({ w: 3 }, envWith(FOURTH));
    silent.env.replyToLead(silent.operation, 'a');
    silent.env.replyToMerges(silent.operation, 'b');
    silent.operation.onNodeGone(silent.env, 'f');
    for (const { env } of [away, refused, silent])
      for (const node of FALLBACKS) expect(env.sent.map((each) => each.node)).not.toContain(node);
  });

  it('a write that cannot meet W does not wait for a slot that is being added', () => {
    const write = begin({ w: 3, sloppy: false }, envWith(FOURTH));
    const { env, operation } = write;
    env.replyToLead(operation, 'a');
    operation.onNodeGone(env, 'f');
    env.replyToMerges(operation, 'b');
    env.refuse(operation, 'c', 'merge', 'not_ready');
    expect(failure(write)).toMatchObject([{ need: 3, got: 2, from: 'owners', outcome: 'unknown' }]);
  });
});

describe('transition replicas and the lead', () => {
  it('a transition replica never leads, however fast it is and even if all owners are down', () => {
    const fast = envWith(['f', undefined, undefined]);
    for (let i = 0; i < 20; i++) {
      for (const node of OWNERS) fast.node(node).writes.add(40);
      fast.node('f').writes.add(1);
    }
    expect(begin({}, fast).env.requests()).toEqual(['a lead']);
    const alone = begin({ w: 1 }, envWith(['f', 'g', undefined], ['f', 'g', 'd', 'e']));
    expect(alone.env.requests()).toEqual(['d lead']);
    const none = begin({ w: 1 }, envWith(['f', undefined, undefined], ['f']));
    expect(none.env.requests()).toEqual([]);
    expect(failure(none)).toMatchObject([{ code: 'quorum_unavailable', outcome: 'none' }]);
  });

  it('a write that all owners refuse to lead tries the fallbacks, but no transition replica', () => {
    const sloppy = begin({ w: 1 }, envWith(['f', undefined, undefined]));
    for (const node of [...OWNERS, ...FALLBACKS])
      sloppy.env.refuse(sloppy.operation, node, 'lead', 'not_ready');
    expect(sloppy.env.requests()).toEqual(['a lead', 'b lead', 'c lead', 'd lead', 'e lead']);
    expect(failure(sloppy)).toMatchObject([{ code: 'quorum_unavailable', outcome: 'none' }]);
    const strict = begin({ w: 1, sloppy: false }, envWith(['f', undefined, undefined]));
    for (const node of OWNERS) strict.env.refuse(strict.operation, node, 'lead', 'not_ready');
    expect(strict.env.requests()).toEqual(['a lead', 'b lead', 'c lead']);
    expect(failure(strict)).toMatchObject([{ code: 'quorum_unavailable', outcome: 'none' }]);
  });
});

describe('moves that begin or end during a write', () => {
  it('a move that begins during a write resends it to all replicas, and both nodes of the slot must acknowledge', () => {
    const write = begin({ w: 3 });
    const { env, operation } = write;
    env.replyToLead(operation, 'a');
    env.replyToMerges(operation, 'b');
    env.transitionReplicas = B_TO_F;
    operation.restart(env);
    expect(env.requests(3)).toEqual(['a merge', 'b merge', 'c merge', 'f merge']);
    for (const node of OWNERS) env.replyToMerges(operation, node);
    expect(write.results).toEqual([]);
    env.replyToMerges(operation, 'f');
    expect(contexts(write)).toHaveLength(1);
  });

  it('a write no longer needs the transition replica once the move has ended', () => {
    const write = begin({ w: 3 }, envWith(B_TO_F));
    const { env, operation } = write;
    env.replyToLead(operation, 'a');
    env.transitionReplicas = [];
    operation.restart(env);
    expect(env.requests(4)).toEqual(['a merge', 'b merge', 'c merge']);
    for (const node of OWNERS) env.replyToMerges(operation, node);
    expect(contexts(write)).toHaveLength(1);
    expect(env.finishedAtMs).toBe(0);
  });
});

describe('write properties during moves', () => {
  const node = fc.constantFrom(undefined, ...TRANSITION_REPLICAS);
  const transitionReplicas = fc
    .array(node, { maxLength: 4 })
    .filter((names) => new Set(names.filter(Boolean)).size === names.filter(Boolean).length);
  const quorums = fc.record({
    w: fc.integer({ min: 1, max: 3 }),
    pw: fc.nat({ max: 3 }),
    sloppy: fc.boolean(),
  });
  const up = fc.subarray([...OWNERS, ...FALLBACKS, ...TRANSITION_REPLICAS], { minLength: 1 });
  const steps = fc.array(fc.record({ pick: fc.nat(), isRefused: fc.boolean() }), { maxLength: 30 });

  /** A slot counts if each of its nodes, or a fallback in its place, has the write. */
  function isMet(env: ScriptedEnv, acked: ReadonlySet<string>, { w, pw, sloppy }: Quorum): boolean {
    const slots = OWNERS.map((owner, slot) => {
      const names = [owner, env.transitionReplicas[slot]].filter((name) => name !== undefined);
      const hints = env.sent.filter(
        ({ request }) =>
          (request.kind === 'lead' || request.kind === 'merge') && request.hintSlots === 1 << slot,
      );
      const own = names.filter((name) => acked.has(name)).length;
      const hinted = FALLBACKS.filter(
        (name) => acked.has(name) && hints.some((each) => each.node === name),
      ).length;
      return { isOwn: own === names.length, isCovered: own + hinted >= names.length };
    });
    const own = slots.filter(({ isOwn }) => isOwn).length;
    const covered = slots.filter(({ isCovered }) => isCovered).length;
    return own >= pw && (sloppy ? covered : own) >= w;
  }

  it('a write succeeds exactly when enough slots have it on all their nodes, whatever the order of replies', async () => {
    await fc.assert(
      fc.property(transitionReplicas, quorums, up, steps, (moving, quorum, reachable, script) => {
        // If owners are down at once, hints count at once.
        const write = begin({ ...quorum, downAfterMs: 0 }, envWith(moving, reachable));
        const { env, operation, results } = write;
        for (const name of OWNERS) env.node(name).absence.sinceMs = 0;
        const acked = new Set<string>();
        const refused = new Set<string>();
        for (let i = 0; ; i++) {
          const open = env.sent.filter(({ node: name }) => !acked.has(name) && !refused.has(name));
          // After the script, every pending request succeeds.
          const { pick, isRefused } = script[i] ?? { pick: 0, isRefused: false };
          const next = open[pick % Math.max(1, open.length)];
          if (next === undefined) break;
          (isRefused ? refused : acked).add(next.node);
          const { kind } = next.request;
          if (isRefused) env.refuse(operation, next.node, kind, 'not_ready');
          else if (kind === 'lead') env.replyToLead(operation, next.node);
          else env.replyToMerges(operation, next.node);
          const isWritten = results.some((result) => result.kind === 'written');
          expect(isWritten).toBe(isMet(env, acked, { ...QUORUM, ...quorum }));
        }
        expect(results).toHaveLength(1);
        env.advance(operation, 1_000);
        expect(env.finishedAtMs).toBeDefined();
        const leads = env.requests().filter((each) => each.endsWith('lead'));
        for (const replica of TRANSITION_REPLICAS) expect(leads).not.toContain(`${replica} lead`);
      }),
      { numRuns: 2_000 },
    );
  });
});

describe('writes while new members are not ready', () => {
  const upTo = (up: readonly string[], timeoutMs = QUORUM.timeoutMs) => {
    const env = envWith(['f', 'g', undefined], up);
    env.node('f').absence.joinedMs = 0;
    return begin({ sloppy: false, timeoutMs }, env);
  };

  it('a write waits for new members, and succeeds once they are ready', () => {
    const write = upTo(['a', 'b', 'c']);
    const { env, operation } = write;
    expect(env.sent).toEqual([]);
    expect(write.results).toEqual([]);
    for (const node of ['f', 'g']) env.bringUp(node);
    env.advance(operation, 20);
    env.replyToLead(operation, 'a');
    for (const node of ['b', 'c', 'f', 'g']) env.replyToMerges(operation, node);
    expect(contexts(write)).toHaveLength(1);
  });

  it('a retried write that found itself also waits for new members, after reap rounds too', () => {
    const env = envWith(['f', 'g', undefined], ['a', 'b', 'c']);
    env.node('f').absence.joinedMs = 0;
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
    const write = begin({ sloppy: false }, env, {}, emptyContext, { state, context, atMs: 0 });
    for (const node of ['f', 'g']) env.bringUp(node);
    env.advance(write.operation, 20);
    for (const node of [...OWNERS, 'f', 'g']) env.replyToMerges(write.operation, node);
    expect(contexts(write)).toMatchObject([{ epoch: 3 }]);
  });

  it('a write that already has a dot keeps waiting for members when a fallback acknowledges its hint', () => {
    const write = begin({ sloppy: false });
    const { env, operation } = write;
    env.replyToLead(operation, 'a');
    for (const node of ['b', 'c']) env.node(node).markMissing();
    env.node('b').absence.joinedMs = 0;
    operation.restart(env);
    env.replyToMerges(operation, 'd');
    expect(write.results).toEqual([]);
    for (const node of ['b', 'c']) env.bringUp(node);
    env.advance(operation, 25);
    for (const node of OWNERS) env.replyToMerges(operation, node);
    expect(contexts(write)).toHaveLength(1);
  });

  it('a write fails with the outcome none when the wait for new members ends', () => {
    const write = upTo(['a', 'b', 'c']);
    const { env, operation } = write;
    env.advance(operation, 3_000);
    expect(write.results).toEqual([]);
    env.advance(operation, 20);
    expect(failure(write)).toMatchObject([{ code: 'quorum_unavailable', outcome: 'none' }]);
    expect(env.sent).toEqual([]);
  });

  it('a write that waits for new members fails at its deadline with the outcome none', () => {
    const write = upTo(['a', 'b', 'c'], 1_000);
    write.env.advance(write.operation, 1_000);
    expect(failure(write)).toMatchObject([{ outcome: 'none' }]);
    expect(write.env.sent).toEqual([]);
  });
});
