import { CLOCK_ERROR_MS } from '@circlet/shared/protocol/limits.ts';
import type { ReapReady } from '@circlet/shared/protocol/reaping.ts';
import { describe, expect, it } from 'vitest';
import { IN_FLIGHT_MS_MAX } from '../replica/replica.ts';
import { copyOf } from '../../../testing/one-key.ts';
import { type Net, readyNet, storeWith } from '../../../testing/pods.ts';
import { FIVE, lead } from '../../../testing/requests.ts';

const repair = { everyMs: 3_000, bytesPerSecond: 8e6, scrubRowsPerSecond: 100, reapEveryMs: 60_000 };
const READY: ReapReady = { waitsFor: 'nothing', dead: 0 };

/** What the pulse of a pod says. */
function told(net: Net, name: string): ReapReady | undefined {
  const [answer] = net.ask(net.pod(name), { kind: 'heartbeat', id: 1, sentMs: 0 });
  return answer?.kind === 'heartbeatAck' ? answer.reaping : undefined;
}

/** B calls, and its clock is off by so much. */
function call(net: Net, name: string, offMs: number): void {
  const { epoch, topology } = net.pod(name);
  const atMs = 1_700_000_000_000 + net.nowMs + offMs;
  net.tell(net.pod(name), { name: 'b', epoch, topology }, { kind: 'reapRequest', atMs });
}

describe('a pod says in its pulse what it waits for before a reap round', () => {
  it('until it has started', () => {
    const net = readyNet(FIVE, { repair }, ['a', 'b', 'c', 'd']);
    expect(told(net, 'a')).toEqual(READY);
    net.start('e', { repair, store: storeWith('e', FIVE) });
    expect(told(net, 'e')).toEqual({ waitsFor: 'start', dead: 0 });
    net.run(5_000);
    expect(told(net, 'e')).toEqual(READY);
  });

  it('while it holds hints, and while its disk is full', () => {
    const net = readyNet(FIVE, { repair }, ['b', 'c', 'd', 'e']);
    net.ask(net.pod('e'), lead(net, copyOf(1), { hintSlots: 0b001 }));
    expect(told(net, 'e')).toEqual({ waitsFor: 'hints', dead: 0 });
    Object.assign(net.pod('e').store, { readOnly: true });
    expect(told(net, 'e')).toEqual({ waitsFor: 'space', dead: 0 });
  });

  it('when its clock was too far from the last call’s, and no longer than until the next', () => {
    const net = readyNet(FIVE, { repair });
    for (const name of ['a', 'c']) call(net, name, CLOCK_ERROR_MS + 1);
    expect([told(net, 'a'), told(net, 'c')].map((of) => of?.waitsFor)).toEqual(['clock', 'clock']);
    call(net, 'c', -CLOCK_ERROR_MS);
    expect(told(net, 'c')).toEqual(READY);
    // A calls itself, and has nobody's clock to go by but its own.
    net.run(IN_FLIGHT_MS_MAX + 1_000);
    expect(net.messages('reapRequest', 'a').length).toBeGreaterThan(0);
    expect(told(net, 'a')).toEqual(READY);
  });

  it('and how many rows have something to take away, once it has read them', () => {
    const net = readyNet(FIVE, { repair });
    net.ask(net.pod('a'), lead(net, copyOf(1, { deleted: true })));
    expect(told(net, 'a')?.dead).toBe(0);
    net.run(62_000);
    expect(told(net, 'a')?.dead).toBe(1);
  });
});

it('a pod without background repair forgets with the others, and is ready for the next round', () => {
  const net = readyNet(FIVE, { repair }, ['a', 'b', 'c', 'd']);
  const e = net.start('e', { store: storeWith('e', FIVE) });
  net.run(5_000);
  net.ask(net.pod('a'), lead(net, copyOf(1, { deleted: true })));
  const { epoch } = e;
  for (let i = 0; i < 300 && e.epoch < epoch + 2; i++) net.run(1_000);
  expect(e.epoch).toBeGreaterThanOrEqual(epoch + 2);
  net.run(10_000);
  expect(told(net, 'e')?.waitsFor).toBe('nothing');
});
