import type { FrameHeader } from '@circlet/shared/protocol/frame.ts';
import { TIMEOUT_MS_MAX } from '@circlet/shared/protocol/limits.ts';
import type { RefusalReason } from '@circlet/shared/protocol/coordinator-node/replica.ts';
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
  const { net, a } = five();
  for (const message of each(net, more(net))) {
    const replies = net.fromCoordinator(a, message, header(a));
    expect(replies.at(-1)).toEqual({ kind: 'refused', id: message.id, reason, monoMs: 3000 });
  }
  expect(isUntouched(a)).toBe(true);
  return net;
}

describe('a refusal changes nothing, and carries its reason and the clock of the node', () => {
  it('a node refuses a request addressed to another boot, or to none', () => {
    for (const toBoot of ['earlierboot', undefined]) {
      const net = expectRefused({ reason: 'wrong_boot', header: () => ({ toBoot }) });
      expect(net.messages('refused', 'a')).toHaveLength(3);
    }
  });

  // @rule 15
  it('a node refuses a request whose deadline has passed on its own clock', () => {
    expectRefused({ reason: 'expired', more: ({ nowMs }) => ({ deadlineMs: nowMs - 1 }) });
    const { net, a } = five();
    expect(refusals(net.fromCoordinator(a, read(net, { deadlineMs: net.nowMs })))).toEqual([]);
  });

  it('a node refuses a request whose deadline is further away than the longest timeout', () => {
    expectRefused({ reason: 'expired', more: () => ({ deadlineMs: Number.MAX_SAFE_INTEGER }) });
    const { net, a } = five();
    expect(refusals(net.fromCoordinator(a, read(net, { deadlineMs: net.nowMs + TIMEOUT_MS_MAX })))).toEqual(
      [],
    );
  });

  it('a node refuses a request of an older epoch, and sends its topology', () => {
    const net = expectRefused({
      reason: 'wrong_epoch',
      header: () => ({ epoch: 0, topology: NO_TOPOLOGY }),
    });
    const response = { kind: 'topologyResponse', document: encodeTopology(FIVE) };
    expect(net.messages('topologyResponse', 'a')).toEqual([response, response, response]);
  });

  it('a node refuses a request of a newer epoch, and requests that topology', () => {
    const later = { epoch: 2, topology: 'x'.repeat(16) };
    const net = expectRefused({ reason: 'wrong_epoch', header: () => later });
    expect(net.messages('topologyRequest', 'a')).toHaveLength(3);
    expect(net.pod('a').epoch).toBe(1);
  });

  it('a node refuses a request under a different topology of its epoch, and sends its own', () => {
    const { net, a } = five();
    const replies = net.fromCoordinator(a, read(net), { topology: 'x'.repeat(16) });
    expect(replies).toMatchObject([
      { kind: 'topologyResponse', document: encodeTopology(FIVE) },
      { kind: 'refused', reason: 'wrong_epoch' },
    ]);
    // The coordinator may be left over from an earlier cluster, so this is no conflict, and other requests
    // are still served.
    expect(net.events('a')).not.toContain('topology_conflict');
    expect(net.fromCoordinator(a, read(net))).toMatchObject([{ kind: 'readReply' }]);
  });

  it('a node that is not ready refuses requests', () => {
    const { net, a } = five();
    net.handle(a, { kind: 'bus', up: false });
    for (const message of each(net)) expect(refusals(net.fromCoordinator(a, message))).toEqual(['not_ready']);
    expect(isUntouched(a)).toBe(true);
  });

  it('a node refuses a write without hint slots for a key that it does not own', () => {
    const { net, e } = five();
    const [toLead, toMerge] = each(net);
    for (const message of [toLead, toMerge])
      expect(refusals(net.fromCoordinator(e, message))).toEqual(['not_owner']);
    expect(isUntouched(e)).toBe(true);
  });

  it('a node refuses a hint for a slot that the vnode does not have, which could never be delivered', () => {
    const { net, e } = five();
    for (const hintSlots of [0b1000, 0b1001, 0b1000_0000]) {
      expect(refusals(net.fromCoordinator(e, lead(net, copyOf(1), { hintSlots })))).toEqual(['not_owner']);
      expect(refusals(net.fromCoordinator(e, merge(net, elsewhere(1), { hintSlots })))).toEqual([
        'not_owner',
      ]);
    }
    expect(isUntouched(e)).toBe(true);
  });

  it('a node with a full disk refuses writes and still serves reads', () => {
    const { net, a } = five();
    Object.assign(a.store, { readOnly: true });
    expect(each(net).map((message) => refusals(net.fromCoordinator(a, message)))).toEqual([
      ['read_only'],
      ['read_only'],
      [],
    ]);
  });
});

describe('resent requests', () => {
  it('a request refused for a wrong boot or deadline succeeds once those are corrected', () => {
    const { net, a } = five();
    const message = lead(net, copyOf(1));
    expect(refusals(net.fromCoordinator(a, message, { toBoot: 'earlierboot' }))).toEqual(['wrong_boot']);
    expect(refusals(net.fromCoordinator(a, { ...message, deadlineMs: 1 }))).toEqual(['expired']);
    expect(net.fromCoordinator(a, message)).toMatchObject([{ outcome: 'minted' }]);
  });

  it('a restarted node refuses a request addressed to its previous boot, even if it holds the write', () => {
    const { net, a } = five();
    const message = lead(net, copyOf(1));
    net.fromCoordinator(a, message);
    const next = net.start('a', { store: a.store });
    net.run(3000);
    expect(refusals(net.fromCoordinator(next, message, { toBoot: a.boot }))).toEqual(['wrong_boot']);
  });

  // The host forgets a silent sender after twice the longest timeout. A duplicate that arrives later is
  // refused by its deadline.
  it('a node refuses a resent request whose deadline is long past', () => {
    const { net, a } = five();
    const message = lead(net, copyOf(1), { deadlineMs: net.nowMs + TIMEOUT_MS_MAX });
    expect(net.fromCoordinator(a, message)).toMatchObject([{ outcome: 'minted' }]);
    net.run(2 * TIMEOUT_MS_MAX);
    expect(refusals(net.fromCoordinator(a, message))).toEqual(['expired']);
  });
});
