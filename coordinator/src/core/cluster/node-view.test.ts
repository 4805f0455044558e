import type { HeartbeatAck } from '@circlet/shared/protocol/coordinator-node/heartbeat.ts';
import { describe, expect, it } from 'vitest';
import { NodeView } from './node-view.ts';
import { nodeReport } from '../../../testing/node-report.ts';

/** Returns the view of a node that acknowledged a heartbeat at `nowMs`. */
function readyNode(nowMs: number, fields: Partial<HeartbeatAck> = {}): NodeView {
  const view = new NodeView('n1');
  ackHeartbeat(view, nowMs, fields);
  return view;
}

function ackHeartbeat(
  view: NodeView,
  nowMs: number,
  fields: Partial<HeartbeatAck> = {},
  boot = 'boot1',
): boolean {
  view.recordMessage(boot, nowMs);
  return view.recordHeartbeatAck(
    nodeReport({ sentMs: nowMs - 2, monoMs: nowMs + 1_000_000, ...fields }),
    nowMs,
  );
}

describe('failure detection', () => {
  it('a node is unusable before its first message', () => {
    const view = new NodeView('n1');
    expect(view.isUsable(0)).toBe(false);
    expect(view.isReachable(0)).toBe(false);
    expect(view.isWorthTrying(0)).toBe(false);
    expect(view.address).toEqual({ role: 'storage', name: 'n1', boot: undefined });
  });

  it('a node is usable once it acknowledges a heartbeat, and is addressed by its boot id', () => {
    const view = readyNode(10);
    expect(view.isUsable(10)).toBe(true);
    expect(view.isWritable(10)).toBe(true);
    expect(view.address.boot).toBe('boot1');
  });

  it('a node that is not ready is reachable but unusable, and a full node is readable but not writable', () => {
    expect(readyNode(10, { ready: false }).isUsable(10)).toBe(false);
    expect(readyNode(10, { ready: false }).isReachable(10)).toBe(true);
    expect(readyNode(10, { writable: false }).isUsable(10)).toBe(true);
    expect(readyNode(10, { writable: false }).isWritable(10)).toBe(false);
  });

  it('a node that has sent nothing for 2.5 s is skipped', () => {
    const view = readyNode(10);
    expect(view.isUsable(2_509)).toBe(true);
    expect(view.isUsable(2_510)).toBe(false);
    expect(view.isWorthTrying(2_510)).toBe(false);
    ackHeartbeat(view, 3_000);
    expect(view.isUsable(3_000)).toBe(true);
  });

  it('a node without a subscriber is skipped until it acknowledges a heartbeat, but is tried as a last resort', () => {
    const view = readyNode(10);
    view.markMissing();
    expect(view.isUsable(11)).toBe(false);
    expect(view.isWorthTrying(11)).toBe(true);
    // Any other message may have been in flight when the node crashed.
    view.recordMessage('boot1', 12);
    expect(view.isUsable(12)).toBe(false);
    ackHeartbeat(view, 13);
    expect(view.isUsable(13)).toBe(true);
  });

  it('a node that let a request time out is skipped until its next message, even as a last resort', () => {
    const view = readyNode(10);
    view.recordTimeout(20, 270);
    expect(view.isUsable(300)).toBe(false);
    expect(view.isWorthTrying(300)).toBe(false);
    view.recordMessage('boot1', 301);
    expect(view.isUsable(301)).toBe(true);
  });

  it('a timeout shorter than 250 ms does not make a node unusable', () => {
    const view = readyNode(10);
    view.recordTimeout(20, 269);
    expect(view.isUsable(300)).toBe(true);
  });

  it('a node that has sent a message since a request timed out stays usable', () => {
    const view = readyNode(10);
    view.recordTimeout(5, 1_000);
    expect(view.isUsable(1_001)).toBe(true);
  });

  it('a restarted node has an unknown clock and is unusable until it acknowledges a heartbeat', () => {
    const view = readyNode(10);
    view.recordMessage('boot2', 20);
    expect(view.address.boot).toBe('boot2');
    expect(view.clock.best).toBeUndefined();
    expect(view.status.lastReport).toBeUndefined();
    expect(view.isUsable(20)).toBe(false);
    expect(view.toNodeClock(5_000)).toBe(0);
    ackHeartbeat(view, 30, {}, 'boot2');
    expect(view.isUsable(30)).toBe(true);
  });

  // @rule 15
  it('a deadline is converted to the node’s clock, and is never early', () => {
    const view = readyNode(10);
    expect(view.toNodeClock(5_000)).toBeGreaterThanOrEqual(5_000 + 1_000_000);
    expect(view.toNodeClock(5_000)).toBeLessThanOrEqual(5_000 + 1_000_004);
    expect(Number.isInteger(view.toNodeClock(5_000.25))).toBe(true);
  });

  it('a deadline converted to the clock of a recently started node is never negative', () => {
    const view = new NodeView('n1');
    view.recordMessage('boot1', 1_000_000);
    view.recordHeartbeatAck(nodeReport({ sentMs: 999_998, monoMs: 3 }), 1_000_000);
    expect(view.toNodeClock(5_000)).toBe(0);
    expect(view.toNodeClock(1_000_500)).toBeGreaterThanOrEqual(500);
  });

  it('a node gets a heartbeat every second, and every 200 ms while it is unusable', () => {
    const view = readyNode(1_000);
    view.heartbeatSentMs = 1_000;
    expect(view.isHeartbeatDue(1_500)).toBe(false);
    expect(view.isHeartbeatDue(2_000)).toBe(true);
    view.markMissing();
    expect(view.isHeartbeatDue(1_100)).toBe(false);
    expect(view.isHeartbeatDue(1_200)).toBe(true);
  });

  it('a node that missed the last heartbeat gets another after 200 ms', () => {
    const view = readyNode(1_000);
    view.heartbeatSentMs = 2_000;
    expect(view.isHeartbeatDue(2_100)).toBe(false);
    expect(view.isHeartbeatDue(2_200)).toBe(true);
  });

  it('a heartbeat ack reveals a jump of the node’s clock', () => {
    const view = readyNode(1_000);
    expect(ackHeartbeat(view, 2_000)).toBe(false);
    expect(ackHeartbeat(view, 3_000, { monoMs: 5_000_000 })).toBe(true);
  });
});

// @rule 21
it("a heartbeat that was delayed on its way does not make the node's wall clock look ahead", () => {
  const clocksAt = (nowMs: number) => ({ monoMs: nowMs + 1_000_000, wallMs: nowMs + 5_000_000 });
  const view = readyNode(10, clocksAt(9));
  const { wallClock } = view;
  ackHeartbeat(view, 3_000, { sentMs: 1_000, ...clocksAt(2_999) });
  expect(wallClock?.offsetMs).toBeCloseTo(5_000_000, -1);
  expect(view.wallClock).toEqual(wallClock);
});
