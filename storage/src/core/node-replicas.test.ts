import { contextOf } from '@circlet/shared/causality/context.ts';
import { compareDots, makeActor } from '@circlet/shared/causality/dot.ts';
import { historyOf, writeHistory } from '@circlet/shared/causality/history.ts';
import { emptyState, type KeyState } from '@circlet/shared/causality/key-state.ts';
import { assemble } from '@circlet/shared/causality/parts.ts';
import { decodeState, encodeState } from '@circlet/shared/causality/state-codec.ts';
import { Writer } from '@circlet/shared/codec/bytes.ts';
import {
  BODY_BYTES_MAX,
  SUPERSEDED_IDS_MAX,
  CONTEXT_BYTES_MAX,
  FRAME_BYTES_MAX,
} from '@circlet/shared/protocol/limits.ts';
import type { MessageOf } from '@circlet/shared/protocol/message.ts';
import { NO_DIGEST } from '@circlet/shared/protocol/coordinator-node/replica.ts';
import { describe, expect, it } from 'vitest';
import { locate } from './hints/hint-ledger.ts';
import { copyOf, writes } from '../../testing/one-key.ts';
import { damage, type Net, type Pod, readyNet } from '../../testing/pods.ts';
import {
  elsewhere,
  five,
  isUntouched,
  KEY,
  lead,
  merge,
  OTHER,
  read,
  refusals,
  stored,
} from '../../testing/requests.ts';
import { topologyOf } from '../../testing/ring.ts';

const keyed = (content: string) => copyOf(1, { writeId: '--------'.concat(content.padEnd(8, '.')) });

describe('lead requests', () => {
  it('a lead mints a dot, stores the write, and replies with the dot', () => {
    const { net, a } = five();
    const message = lead(net, copyOf(1));
    const dots = [{ actor: makeActor('a', a.boot, 1), counter: 1 }];
    expect(net.fromCoordinator(a, message)).toEqual([
      {
        kind: 'leadReply',
        id: message.id,
        outcome: 'minted',
        dots,
        writtenAtMs: 1001,
        contextEpoch: 1,
        part: 0,
        parts: 1,
        state: new Uint8Array(0),
      },
    ]);
    expect(stored(a).siblings).toMatchObject([{ dots, ...copyOf(1) }]);
  });

  it('a lead uses a separate actor for each key', () => {
    const { net, a } = five();
    net.fromCoordinator(a, lead(net, copyOf(1)));
    net.fromCoordinator(a, lead(net, copyOf(2), { key: OTHER }));
    expect(stored(a, OTHER).history.actors).toEqual([makeActor('a', a.boot, 2)]);
  });

  // @rule 22
  it('a lead replies to a repeated write with its dots if it is held, and with the whole state if it is superseded', () => {
    const { net, a } = five();
    const [led] = net.fromCoordinator(a, lead(net, copyOf(1)));
    const held = net.fromCoordinator(a, lead(net, copyOf(1)))[0];
    expect(held).toMatchObject({ outcome: 'held', dots: led?.kind === 'leadReply' ? led.dots : [] });
    net.fromCoordinator(a, lead(net, copyOf(2), { context: contextOf(stored(a), new Set()) }));
    const [closed] = net.fromCoordinator(a, lead(net, copyOf(1)));
    expect(closed).toMatchObject({ outcome: 'closed', dots: [], part: 0, parts: 1 });
    expect(closed?.kind === 'leadReply' && decodeState(closed.state)).toEqual(stored(a));
    expect(writes(stored(a))).toEqual([2]);
  });

  it('a lead sends the state for a superseded write in parts if it exceeds a frame', () => {
    const { net, a } = five();
    net.fromCoordinator(a, lead(net, copyOf(1)));
    net.fromCoordinator(a, lead(net, copyOf(2), { context: contextOf(stored(a), new Set()) }));
    for (const n of [3, 4, 5])
      net.fromCoordinator(a, lead(net, copyOf(n, { body: new Uint8Array(500_000).fill(n) })));
    const closed = net
      .fromCoordinator(a, lead(net, copyOf(1)))
      .flatMap((reply) => (reply.kind === 'leadReply' ? [reply] : []));
    expect(closed.length).toBeGreaterThan(1);
    expect(closed.map(({ part, parts }) => [part, parts])).toEqual(closed.map((_, i) => [i, closed.length]));
    const whole = assemble(closed.map(({ state }) => decodeState(state)));
    expect(Buffer.compare(encodeState(whole), encodeState(stored(a)))).toBe(0);
  });

  it('a lead refuses a reused Idempotency-Key with other content, and a sibling beyond the limit', () => {
    const { net, a } = five();
    net.fromCoordinator(a, lead(net, keyed('v1'), { keyed: true }));
    expect(refusals(net.fromCoordinator(a, lead(net, keyed('v2'), { keyed: true })))).toEqual([
      'idempotency_mismatch',
    ]);
    expect(refusals(net.fromCoordinator(a, lead(net, copyOf(3), { siblingsMax: 1 })))).toEqual([
      'too_many_siblings',
    ]);
    expect(stored(a).siblings).toHaveLength(1);
  });
});

describe('merge requests', () => {
  it('a replica stores and acknowledges a merge, and a duplicate changes nothing', () => {
    const { net, a } = five();
    const message = merge(net, elsewhere(1, 2));
    expect(net.fromCoordinator(a, message)).toEqual([{ kind: 'mergeReply', id: message.id }]);
    const after = stored(a);
    expect(net.fromCoordinator(a, message)).toEqual([{ kind: 'mergeReply', id: message.id }]);
    expect(stored(a)).toEqual(after);
    expect(writes(after)).toEqual([1, 2]);
  });

  it('a replica refuses a last part without the earlier ones, and logs and drops an undecodable state', () => {
    const { net, a } = five();
    const requires = [{ actor: makeActor('b', 'x'.repeat(11), 1), counter: 1 }];
    expect(refusals(net.fromCoordinator(a, merge(net, elsewhere(1), { requires })))).toEqual(['incomplete']);
    const good = encodeState(elsewhere(1));
    for (const state of [new Uint8Array(0), good.subarray(1), Uint8Array.of(...good, 0)]) {
      expect(net.fromCoordinator(a, merge(net, emptyState, { state }))).toEqual([]);
    }
    expect(net.events('a').filter((event) => event === 'bad_state')).toHaveLength(3);
    expect(isUntouched(a)).toBe(true);
  });

  // Each state is valid, but their merge could be encoded and never decoded.
  it('a replica drops a merge that gives one write more dots than a row may hold, and the key stays usable', () => {
    const { net, a } = five();
    const attempts = (first: number) => {
      const dots = Array.from({ length: 40 }, (_, i) => ({
        actor: makeActor('b', 'AAAAAAAAAAA', first + i),
        counter: 1,
      }));
      const sibling = { ...copyOf(1), dots: dots.toSorted(compareDots) };
      return merge(net, { ...emptyState, siblings: [sibling], history: historyOf(dots) });
    };
    expect(net.fromCoordinator(a, attempts(100))).toMatchObject([{ kind: 'mergeReply' }]);
    expect(net.fromCoordinator(a, attempts(200))).toEqual([]);
    expect(net.events('a')).toEqual(['bad_state']);
    expect(net.fromCoordinator(a, lead(net, copyOf(2)))).toMatchObject([
      { outcome: 'minted', siblingLeft: { id: expect.any(Number) } },
    ]);
    expect(writes(stored(a))).toEqual([1, 2]);
  });

  // @rule 4
  it('a replica refuses a state with an unissued dot of its own boot, and raises an alarm', () => {
    const { net, a } = five();
    const state = { ...emptyState, history: historyOf([{ actor: makeActor('a', a.boot, 9), counter: 1 }]) };
    expect(refusals(net.fromCoordinator(a, merge(net, state)))).toEqual(['internal']);
    expect(net.logs.filter(({ level }) => level === 'alarm').map(({ event }) => event)).toEqual([
      'identity_clone',
    ]);
    expect(isUntouched(a)).toBe(true);
  });

  // @rule 1
  it('a replica that finds one dot on two writes keeps both, and raises an alarm', () => {
    const { net, a } = five();
    const state = elsewhere(1);
    net.fromCoordinator(a, merge(net, state));
    net.fromCoordinator(
      a,
      merge(net, {
        ...state,
        siblings: state.siblings.map((sibling) => ({ ...sibling, writeId: copyOf(9).writeId })),
      }),
    );
    expect(writes(stored(a))).toEqual([1, 9]);
    expect(net.events('a')).toContain('dot_issued_twice');
  });
});

const readReplies = (net: Net, pod: Pod, more: Partial<MessageOf<'read'>> = {}) =>
  net.fromCoordinator(pod, read(net, more)).flatMap((reply) => (reply.kind === 'readReply' ? [reply] : []));

describe('read requests', () => {
  it('an owner replies to a read with "absent", the digest or the state', () => {
    const { net, a } = five();
    expect(readReplies(net, a)).toMatchObject([
      { role: 'owner', content: 'absent', digest: NO_DIGEST, part: 0, parts: 1, hintHolders: [] },
    ]);
    net.fromCoordinator(a, lead(net, copyOf(1)));
    const [whole] = readReplies(net, a);
    expect(whole).toMatchObject({ role: 'owner', content: 'state', singleAttempt: '' });
    expect(writes(decodeState(whole?.state ?? new Uint8Array(0)))).toEqual([1]);
    expect(readReplies(net, a, { want: 'digest' })).toMatchObject([
      { content: 'digest', digest: whole?.digest, state: new Uint8Array(0) },
    ]);
  });

  it('a fallback replies to a read as a holder if it has a hint, and otherwise as a stranger', () => {
    const { net, e } = five();
    expect(readReplies(net, e)).toMatchObject([{ role: 'stranger', content: 'absent' }]);
    net.fromCoordinator(e, lead(net, copyOf(1), { hintSlots: 0b001 }));
    expect(readReplies(net, e)).toMatchObject([{ role: 'holder', content: 'state' }]);
  });

  it('a replica sends a state larger than a frame in parts', () => {
    const { net, a } = five();
    for (const n of [1, 2, 3])
      net.fromCoordinator(a, lead(net, copyOf(n, { body: new Uint8Array(500_000).fill(n) })));
    const parts = readReplies(net, a);
    expect(parts.length).toBeGreaterThan(1);
    expect(parts.map(({ part, parts: count }) => [part, count])).toEqual(
      parts.map((_, i) => [i, parts.length]),
    );
    const whole = assemble(parts.map(({ state }) => decodeState(state)));
    expect(Buffer.compare(encodeState(whole), encodeState(stored(a)))).toBe(0);
  });

  it('a read reply says which writes are single-attempt', () => {
    const { net, a } = five();
    net.fromCoordinator(a, lead(net, copyOf(1)));
    net.fromCoordinator(a, merge(net, stored(a), { singleAttempt: [copyOf(1).writeId] }));
    expect(readReplies(net, a)).toMatchObject([{ singleAttempt: '\x01' }]);
    expect(readReplies(net, a, { want: 'digest' })).toMatchObject([{ singleAttempt: '\x01' }]);
  });

  it('a read of a corrupt row raises an alarm, and is suspect until a late enough merge from all owners repairs it', () => {
    const { net, a } = five();
    net.fromCoordinator(a, lead(net, copyOf(1)));
    const before = stored(a);
    damage(a, 'rows', locate(KEY));
    const suspect = [{ role: 'owner', content: 'suspect', digest: NO_DIGEST, state: new Uint8Array(0) }];
    expect(readReplies(net, a)).toMatchObject(suspect);
    expect(readReplies(net, a, { want: 'digest' })).toMatchObject(suspect);
    expect(net.events('a')).toContain('row_suspect');
    // Neither a lead nor a partial merge repairs the row: acknowledged writes may still be missing. Reads
    // still return its state.
    const contents = () =>
      readReplies(net, a).map((reply) => [reply.content, writes(decodeState(reply.state))]);
    expect(net.fromCoordinator(a, lead(net, copyOf(2)))).toMatchObject([{ outcome: 'minted' }]);
    expect(contents()).toEqual([['suspect', [2]]]);
    expect(readReplies(net, a, { want: 'digest' })).toMatchObject([{ content: 'suspect' }]);
    net.fromCoordinator(a, merge(net, elsewhere(3)));
    expect(contents()).toEqual([['suspect', [2, 3]]]);
    const repair = () => net.fromCoordinator(a, merge(net, before, { clearsSuspect: true }));
    repair();
    expect(contents()).toEqual([['suspect', [1, 2, 3]]]);
    // The wait is two timeouts: one for the last write before the corruption, and one for the read, which may
    // have begun that long ago.
    net.run(130_000);
    repair();
    expect(contents()).toEqual([['suspect', [1, 2, 3]]]);
    net.run(10_000);
    repair();
    expect(readReplies(net, a)).toMatchObject([{ content: 'state' }]);
    expect(writes(stored(a))).toEqual([1, 2, 3]);
  });
});

/**
 * Returns a state with the most superseded ids that puts can create, the largest history that fits a context,
 * and the largest value.
 */
function fullState(): KeyState {
  const actors = Array.from({ length: 1_050 }, (_, i) =>
    makeActor(`${String(i).padStart(4, '0')}${'x'.repeat(59)}`, 'AAAAAAAAAAA', 36 ** 5 + i),
  );
  const history = { actors, ranges: actors.map(() => [1, Number.MAX_SAFE_INTEGER - 1]) };
  const writer = new Writer();
  writeHistory(writer, history);
  expect(writer.size).toBeGreaterThan(CONTEXT_BYTES_MAX - 1000);
  const dots = [{ actor: actors[0] ?? '', counter: 1 }];
  const sibling = { ...copyOf(1, { body: new Uint8Array(BODY_BYTES_MAX).fill(7) }), dots };
  const supersededIds = Array.from({ length: SUPERSEDED_IDS_MAX }, (_, i) => String(i).padStart(16, '#'));
  return { siblings: [sibling], history, supersededIds };
}

describe('a key with a full history and a value of the largest size', () => {
  const state = fullState();

  // These messages pass through real frames, which throw if a message does not fit.
  it('a key with a full history and the largest value fits one frame in a merge, a read, a lead reply and a handoff', () => {
    const { net, a, e } = five();
    expect(net.fromCoordinator(a, merge(net, state))).toMatchObject([{ kind: 'mergeReply' }]);
    expect(encodeState(stored(a))).toEqual(encodeState(state));
    const whole = readReplies(net, a);
    expect(whole).toMatchObject([{ content: 'state', part: 0, parts: 1 }]);
    expect(decodeState(whole[0]?.state ?? new Uint8Array(0))).toEqual(state);

    const again = net.fromCoordinator(a, lead(net, copyOf(9, { writeId: state.supersededIds[5] ?? '' })));
    expect(again).toMatchObject([{ kind: 'leadReply', outcome: 'closed', part: 0, parts: 1 }]);
    expect(again[0]?.kind === 'leadReply' && decodeState(again[0].state)).toEqual(state);

    net.fromCoordinator(e, merge(net, state, { key: OTHER, hintSlots: 0b001 }));
    net.run(5000);
    expect(e.store.count('hints')).toBe(0);
    expect(encodeState(stored(a, OTHER))).toEqual(encodeState(state));
  });

  it('a key with a full history refuses a keyed put that supersedes its value, and accepts a concurrent one', () => {
    const { net, a } = five();
    net.fromCoordinator(a, merge(net, state));
    const context = contextOf(stored(a), new Set());
    expect(refusals(net.fromCoordinator(a, lead(net, copyOf(2), { context, keyed: true })))).toEqual([
      'history_full',
    ]);
    expect(writes(stored(a))).toEqual([1]);
    expect(net.fromCoordinator(a, lead(net, copyOf(2)))).toMatchObject([
      { outcome: 'minted', siblingLeft: { id: expect.any(Number) } },
    ]);
    expect(readReplies(net, a)).toMatchObject([{ content: 'state' }]);
    // A single-attempt value needs no superseded id, so it can be replaced.
    const singleAttempt = contextOf(stored(a), new Set(state.siblings.map(({ writeId }) => writeId)));
    const writesSeen = singleAttempt.writes.filter(({ writeId }) => writeId === copyOf(1).writeId);
    const replacing = {
      ...singleAttempt,
      writes: writesSeen,
      history: historyOf(state.siblings[0]?.dots ?? []),
    };
    expect(net.fromCoordinator(a, lead(net, copyOf(3), { context: replacing }))).toMatchObject([
      { outcome: 'minted', siblingLeft: { id: expect.any(Number) } },
    ]);
    expect(writes(stored(a))).toEqual([2, 3]);
  });
});

describe('restarts', () => {
  it('a restarted node keeps acknowledged writes and starts new actors', () => {
    const net = readyNet(topologyOf(['a']));
    const a = net.pod('a');
    net.fromCoordinator(a, lead(net, copyOf(1)));
    const next = net.start('a', { store: a.store });
    net.run(100);
    net.fromCoordinator(next, lead(net, copyOf(2)));
    expect(stored(next).history.actors).toEqual(
      [makeActor('a', a.boot, 1), makeActor('a', next.boot, 1)].toSorted(),
    );
    expect(writes(stored(next))).toEqual([1, 2]);
  });
});

describe('a key whose history was filled on several sides of a partition', () => {
  // Each side is within the limit on superseded ids. Their merge is not, and merges are never refused (rule
  // 19).
  const sides = (): readonly KeyState[] => {
    const full = fullState();
    const supersededIds = full.supersededIds.map((id) => `+${id.slice(1)}`);
    return [
      full,
      { ...emptyState, supersededIds },
      { ...emptyState, supersededIds: full.supersededIds.map((id) => `-${id.slice(1)}`) },
    ];
  };

  // @rule 3
  it('a history beyond the limit travels in parts in a read, a lead reply and a handoff', () => {
    const { net, a, e } = five();
    for (const side of sides()) {
      expect(net.fromCoordinator(a, merge(net, side))).toMatchObject([{ kind: 'mergeReply' }]);
      expect(net.fromCoordinator(e, merge(net, side, { key: OTHER, hintSlots: 0b001 }))).toMatchObject([
        { kind: 'mergeReply' },
      ]);
    }
    const whole = encodeState(stored(a));
    expect(whole.length).toBeGreaterThan(FRAME_BYTES_MAX);
    const readParts = readReplies(net, a).map(({ state }) => decodeState(state));
    expect(Buffer.compare(encodeState(assemble(readParts)), whole)).toBe(0);

    const again = net.fromCoordinator(
      a,
      lead(net, copyOf(9, { writeId: sides()[1]?.supersededIds[5] ?? '' })),
    );
    expect(again.length).toBeGreaterThan(1);
    const leadParts = again.map((led) =>
      decodeState(led.kind === 'leadReply' ? led.state : new Uint8Array(0)),
    );
    expect(Buffer.compare(encodeState(assemble(leadParts)), whole)).toBe(0);

    net.run(5_000);
    expect(e.store.count('hints')).toBe(0);
    expect(Buffer.compare(encodeState(stored(a, OTHER)), whole)).toBe(0);
  });
});
