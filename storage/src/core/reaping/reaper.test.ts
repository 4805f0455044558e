import { coordinatorHeartbeat } from '@circlet/shared/protocol/last-release.ts';
import { CLOCK_ERROR_MS } from '@circlet/shared/protocol/limits.ts';
import type { ReapReady } from '@circlet/shared/protocol/node-node/reaping.ts';
import { describe, expect, it } from 'vitest';
import { IN_FLIGHT_MS_MAX } from '../replica/replica.ts';
import { copyOf } from '../../../testing/one-key.ts';
import { type Net, readyNet, storeWith } from '../../../testing/pods.ts';
import { FIVE, lead } from '../../../testing/requests.ts';

const repair = { everyMs: 3_000, bytesPerSecond: 8e6, scrubRowsPerSecond: 100, reapEveryMs: 60_000 };
const READY: ReapReady = { waitsFor: 'nothing', dead: 0 };

/** Returns the reap readiness that a node reports in its heartbeat. */
function readinessOf(net: Net, name: string): ReapReady | undefined {
  const [response] = net.fromCoordinator(net.pod(name), { ...coordinatorHeartbeat(0), id: 1 });
  return response?.kind === 'heartbeatAck' ? response.reaping : undefined;
}

/** Sends a ready check from B, whose clock is off by `offMs`. */
function sendReadyCheck(net: Net, name: string, offMs: number): void {
  const { epoch, topology } = net.pod(name);
  const atMs = 1_700_000_000_000 + net.nowMs + offMs;
  net.fromPeer(net.pod(name), { name: 'b', epoch, topology }, { kind: 'reapRequest', atMs });
}

describe('reap readiness in the heartbeat', () => {
  it('a node reports that it blocks reaping until it has started', () => {
    const net = readyNet(FIVE, { repair }, ['a', 'b', 'c', 'd']);
    expect(readinessOf(net, 'a')).toEqual(READY);
    net.start('e', { repair, store: storeWith('e', FIVE) });
    expect(readinessOf(net, 'e')).toEqual({ waitsFor: 'start', dead: 0 });
    net.run(5_000);
    expect(readinessOf(net, 'e')).toEqual(READY);
  });

  it('a node reports that it blocks reaping while it holds hints or its disk is full', () => {
    const net = readyNet(FIVE, { repair }, ['b', 'c', 'd', 'e']);
    net.fromCoordinator(net.pod('e'), lead(net, copyOf(1), { hintSlots: 0b001 }));
    expect(readinessOf(net, 'e')).toEqual({ waitsFor: 'hints', dead: 0 });
    Object.assign(net.pod('e').store, { readOnly: true });
    expect(readinessOf(net, 'e')).toEqual({ waitsFor: 'space', dead: 0 });
  });

  it('a node reports clock skew from the last ready check until the next one', () => {
    const net = readyNet(FIVE, { repair });
    for (const name of ['a', 'c']) sendReadyCheck(net, name, CLOCK_ERROR_MS + 1);
    expect([readinessOf(net, 'a'), readinessOf(net, 'c')].map((readiness) => readiness?.waitsFor)).toEqual([
      'clock',
      'clock',
    ]);
    sendReadyCheck(net, 'c', -CLOCK_ERROR_MS);
    expect(readinessOf(net, 'c')).toEqual(READY);
    // A is the initiator, so its own clock is the reference.
    net.run(IN_FLIGHT_MS_MAX + 1_000);
    expect(net.messages('reapRequest', 'a').length).toBeGreaterThan(0);
    expect(readinessOf(net, 'a')).toEqual(READY);
  });

  it('a node reports its number of reapable rows once the scrub has read them', () => {
    const net = readyNet(FIVE, { repair });
    net.fromCoordinator(net.pod('a'), lead(net, copyOf(1, { deleted: true })));
    expect(readinessOf(net, 'a')?.dead).toBe(0);
    net.run(62_000);
    expect(readinessOf(net, 'a')?.dead).toBe(1);
  });
});

it('a node with anti-entropy disabled still prunes after a round, and becomes ready for the next', () => {
  const net = readyNet(FIVE, { repair }, ['a', 'b', 'c', 'd']);
  const e = net.start('e', { store: storeWith('e', FIVE) });
  net.run(5_000);
  net.fromCoordinator(net.pod('a'), lead(net, copyOf(1, { deleted: true })));
  const { epoch } = e;
  for (let i = 0; i < 300 && e.epoch < epoch + 2; i++) net.run(1_000);
  expect(e.epoch).toBeGreaterThanOrEqual(epoch + 2);
  net.run(10_000);
  expect(readinessOf(net, 'e')?.waitsFor).toBe('nothing');
});
