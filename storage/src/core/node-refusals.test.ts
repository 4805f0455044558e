import type { FrameHeader } from '@circlet/shared/protocol/frame.ts';
import { TIMEOUT_MS_MAX } from '@circlet/shared/protocol/limits.ts';
import type { RefusalReason } from '@circlet/shared/protocol/replica.ts';
import { encodeTopology, NO_TOPOLOGY } from '@circlet/shared/ring/topology.ts';
import { describe, expect, it } from 'vitest';
import { copyOf } from '../../testing/one-key.ts';
import type { Net, Pod } from '../../testing/pods.ts';
import {
  each,
  elsewhere,
  FIVE,
  five,
  isUntouched,
  lead,
  merge,
  read,
  refusals,
} from '../../testing/requests.ts';

interface Refused {
  readonly reason: RefusalReason;
  readonly header?: (a: Pod) => Partial<FrameHeader>;
  readonly more?: (net: Net) => object;
}

/** Sends each kind of request with these overrides, and expects a refusal and an unchanged store. */
function expectRefused({ reason, header = () => ({}), more = () => ({}) }: Refused): Net {
  const { made, a } = five();
  for (const message of each(made, more(made))) {
    const answers = made.fromCoordinator(a, message, header(a));
    expect(answers.at(-1)).toEqual({ kind: 'refused', id: message.id, reason, monoMs: 3000 });
  }
  expect(isUntouched(a)).toBe(true);
  return made;
}

describe('a refusal changes nothing, and carries its reason and the clock of the node', () => {
  it('a node refuses a request addressed to another boot, or to none', () => {
    for (const toBoot of ['earlierlife', undefined]) {
      const made = expectRefused({ reason: 'wrong_boot', header: () => ({ toBoot }) });
      expect(made.messages('refused', 'a')).toHaveLength(3);
    }
  });

  // @rule 15
  it('a node refuses a request whose deadline has passed on its own clock', () => {
    expectRefused({ reason: 'expired', more: ({ nowMs }) => ({ deadlineMs: nowMs - 1 }) });
    const { made, a } = five();
    expect(refusals(made.fromCoordinator(a, read(made, { deadlineMs: made.nowMs })))).toEqual([]);
  });

  it('a node refuses a request whose deadline is further away than the longest timeout', () => {
    expectRefused({ reason: 'expired', more: () => ({ deadlineMs: Number.MAX_SAFE_INTEGER }) });
    const { made, a } = five();
    expect(
      refusals(made.fromCoordinator(a, read(made, { deadlineMs: made.nowMs + TIMEOUT_MS_MAX }))),
    ).toEqual([]);
  });

  it('a node refuses a request of an older epoch, and sends its topology', () => {
    const made = expectRefused({
      reason: 'wrong_epoch',
      header: () => ({ epoch: 0, topology: NO_TOPOLOGY }),
    });
    const response = { kind: 'topologyResponse', document: encodeTopology(FIVE) };
    expect(made.messages('topologyResponse', 'a')).toEqual([response, response, response]);
  });

  it('a node refuses a request of a newer epoch, and requests that topology', () => {
    const later = { epoch: 2, topology: 'x'.repeat(16) };
    const made = expectRefused({ reason: 'wrong_epoch', header: () => later });
    expect(made.messages('topologyRequest', 'a')).toHaveLength(3);
    expect(made.pod('a').epoch).toBe(1);
  });

  it('a node refuses a request under a different topology of its epoch, and sends its own', () => {
    const { made, a } = five();
    const answers = made.fromCoordinator(a, read(made), { topology: 'x'.repeat(16) });
    expect(answers).toMatchObject([
      { kind: 'topologyResponse', document: encodeTopology(FIVE) },
      { kind: 'refused', reason: 'wrong_epoch' },
    ]);
    // The coordinator may be left over from an earlier cluster, so this is no conflict, and other requests
    // are still served.
    expect(made.events('a')).not.toContain('topology_conflict');
    expect(made.fromCoordinator(a, read(made))).toMatchObject([{ kind: 'readReply' }]);
  });

  it('a node that is not ready refuses requests', () => {
    const { made, a } = five();
    made.handle(a, { kind: 'bus', up: false });
    for (const message of each(made))
      expect(refusals(made.fromCoordinator(a, message))).toEqual(['not_ready']);
    expect(isUntouched(a)).toBe(true);
  });

  it('a node refuses a write without hint slots for a key that it does not own', () => {
    const { made, e } = five();
    const [toLead, toMerge] = each(made);
    for (const message of [toLead, toMerge])
      expect(refusals(made.fromCoordinator(e, message))).toEqual(['not_owner']);
    expect(isUntouched(e)).toBe(true);
  });

  it('a node refuses a hint for a slot that the vnode does not have, which could never be delivered', () => {
    const { made, e } = five();
    for (const hintSlots of [0b1000, 0b1001, 0b1000_0000]) {
      expect(refusals(made.fromCoordinator(e, lead(made, copyOf(1), { hintSlots })))).toEqual(['not_owner']);
      expect(refusals(made.fromCoordinator(e, merge(made, elsewhere(1), { hintSlots })))).toEqual([
        'not_owner',
      ]);
    }
    expect(isUntouched(e)).toBe(true);
  });

  it('a node with a full disk refuses writes and still serves reads', () => {
    const { made, a } = five();
    Object.assign(a.store, { readOnly: true });
    expect(each(made).map((message) => refusals(made.fromCoordinator(a, message)))).toEqual([
      ['read_only'],
      ['read_only'],
      [],
    ]);
  });
});

describe('resent requests', () => {
  it('a request refused for a wrong boot or deadline succeeds once those are corrected', () => {
    const { made, a } = five();
    const message = lead(made, copyOf(1));
    expect(refusals(made.fromCoordinator(a, message, { toBoot: 'earlierlife' }))).toEqual(['wrong_boot']);
    expect(refusals(made.fromCoordinator(a, { ...message, deadlineMs: 1 }))).toEqual(['expired']);
    expect(made.fromCoordinator(a, message)).toMatchObject([{ outcome: 'minted' }]);
  });

  it('a restarted node refuses a request addressed to its previous boot, even if it holds the write', () => {
    const { made, a } = five();
    const message = lead(made, copyOf(1));
    made.fromCoordinator(a, message);
    const next = made.start('a', { store: a.store });
    made.run(3000);
    expect(refusals(made.fromCoordinator(next, message, { toBoot: a.boot }))).toEqual(['wrong_boot']);
  });

  // The host forgets a silent sender after twice the longest timeout. A duplicate that arrives later is
  // refused by its deadline.
  it('a node refuses a resent request whose deadline is long past', () => {
    const { made, a } = five();
    const message = lead(made, copyOf(1), { deadlineMs: made.nowMs + TIMEOUT_MS_MAX });
    expect(made.fromCoordinator(a, message)).toMatchObject([{ outcome: 'minted' }]);
    made.run(2 * TIMEOUT_MS_MAX);
    expect(refusals(made.fromCoordinator(a, message))).toEqual(['expired']);
  });
});
