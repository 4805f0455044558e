import { describe, expect, it } from 'vitest';
import { NodeView } from '../../core/cluster/node-view.ts';
import { MemoryCluster, NODES, nodeReport } from '../../../testing/memory-port.ts';
import { WallClock } from './wall-clock.ts';

const TRUE_MS = 1.8e12;

/** Returns a coordinator whose clock is `aheadMs` ahead, with storage nodes whose clocks are correct. */
function coordinator(aheadMs: number) {
  const time = { ms: 0, aheadMs };
  const view = new MemoryCluster();
  const nodes = NODES.map((name) => new NodeView(name));
  const clock = new WallClock({
    view,
    wallClockMs: () => TRUE_MS + time.ms + time.aheadMs,
    monotonicMs: () => time.ms,
  });
  const heartbeat = (thereMs: number, backMs: number, answering = nodes) => {
    const sent = { sentMs: time.ms, monoMs: 77_000 + time.ms + thereMs, wallMs: TRUE_MS + time.ms + thereMs };
    time.ms += thereMs + backMs;
    for (const node of answering) {
      node.recordHeartbeatAck(nodeReport(sent), time.ms);
      view.status.set(node.name, {
        reachable: true,
        lastReport: node.status.lastReport,
        wallClock: node.wallClock,
      });
    }
  };
  return {
    time,
    view,
    nodes,
    clock,
    heartbeat,
    errorMs: () => (clock.nowMs ?? Number.NaN) - TRUE_MS - time.ms,
  };
}

describe('the wall clock of a coordinator', () => {
  it.each([
    [1_100, 1],
    [1, 1_100],
    [30_000, 1],
  ])(
    'a correct clock does not count as off when heartbeats take %i ms out and %i ms back',
    (thereMs, backMs) => {
      for (const quickBefore of [0, 1]) {
        const { clock, heartbeat, errorMs } = coordinator(0);
        if (quickBefore > 0) heartbeat(1, 1);
        for (let i = 0; i < 12; i++) {
          heartbeat(thereMs, backMs);
          expect(() => clock.check()).not.toThrow();
          expect(errorMs()).toBe(0);
        }
      }
    },
  );

  it.each([600, -600])('a clock that is %i ms off is still detected while heartbeats are slow', (aheadMs) => {
    const { clock, heartbeat, errorMs } = coordinator(aheadMs);
    heartbeat(1, 1);
    heartbeat(3_000, 1);
    expect(() => clock.check()).toThrow('clock_off');
    expect(Math.abs(errorMs())).toBeLessThan(2);
    expect(clock.offsetMs).toBeCloseTo(aheadMs, -1);
  });

  it('the wall clock is corrected from the moment it is set wrong until it is set right', () => {
    const { time, heartbeat, errorMs } = coordinator(0);
    heartbeat(1, 1);
    for (const aheadMs of [0, 3_600_000, 0]) {
      time.aheadMs = aheadMs;
      expect(Math.abs(errorMs())).toBeLessThan(2);
    }
  });

  it('the wall clock stays corrected while no storage node is reachable', () => {
    const { time, view, heartbeat, errorMs } = coordinator(3_600_000);
    heartbeat(1, 1);
    errorMs();
    view.status.clear();
    time.ms += 5_000;
    expect(Math.abs(errorMs())).toBeLessThan(2);
  });

  it('the time is unknown until most storage nodes have answered, and is corrected from that moment', () => {
    const { view, nodes, clock, heartbeat, errorMs } = coordinator(3_600_000);
    view.isSettled = false;
    expect(clock.nowMs).toBeUndefined();
    heartbeat(1, 1, nodes.slice(0, 2));
    expect(clock.nowMs).toBeUndefined();
    heartbeat(1, 1, nodes.slice(0, 3));
    expect(Math.abs(errorMs())).toBeLessThan(2);
  });

  it('a fast storage node does not set the time by answering first, or by staying reachable alone', () => {
    const { time, view, nodes, clock, heartbeat, errorMs } = coordinator(0);
    const wallClock = { offsetMs: TRUE_MS + 3_600_000, errorMs: 1 };
    view.isSettled = false;
    view.status.set(NODES[0], { reachable: true, lastReport: undefined, wallClock });
    expect(clock.nowMs).toBeUndefined();
    heartbeat(1, 1, nodes.slice(1));
    expect(errorMs()).toBe(0);
    for (const { name } of nodes.slice(1)) view.status.delete(name);
    view.isSettled = true;
    time.ms += 5_000;
    expect(errorMs()).toBe(0);
  });

  it('a minority of the storage nodes sets the time once the coordinator stops waiting for the others', () => {
    const { nodes, heartbeat, errorMs } = coordinator(3_600_000);
    heartbeat(1, 1, nodes.slice(0, 1));
    expect(Math.abs(errorMs())).toBeLessThan(2);
  });

  it.each([true, false])(
    'a clock that is set wrong during an outage of the bus is corrected (read before the outage: %s)',
    (wasRead) => {
      const { time, view, clock, heartbeat, errorMs } = coordinator(0);
      heartbeat(1, 1);
      if (wasRead) errorMs();
      for (const [name, status] of view.status) view.status.set(name, { ...status, reachable: false });
      view.isSettled = false;
      time.aheadMs = 3_600_000;
      expect(Math.abs(errorMs())).toBeLessThan(2);
      expect(() => clock.check()).toThrow('clock_off');
    },
  );

  it('a clock that differs from only one of two storage nodes does not count as off', () => {
    const { view, clock } = coordinator(0);
    view.status.clear();
    for (const [i, offsetMs] of [TRUE_MS, TRUE_MS - 60_000].entries())
      view.status.set(NODES[i] ?? '', {
        reachable: true,
        lastReport: undefined,
        wallClock: { offsetMs, errorMs: 1 },
      });
    expect(() => clock.check()).not.toThrow();
  });
});
