import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { Homing, serverFor } from './nats-home.ts';

const SERVERS = ['nats-0', 'nats-1', 'nats-2'];
const MEMBERS = ['storage-0', 'storage-1', 'storage-2'];

/** A process that is connected to nats-0, in virtual time. */
function processWith(name: string, zone?: string) {
  const zones: Record<string, string> = zone ? { 'nats-0': 'a', 'nats-1': 'b', 'nats-2': 'c' } : {};
  const bus = {
    server: 'nats-0',
    zones,
    visits: 0,
    down: '',
    answering: new Map<string, string[]>(),
    pingMs: (_server: string): number => 1,
    moves: 0,
  };
  const links = new Map(
    SERVERS.map((server) => [
      server,
      {
        server,
        pingMs: async () => bus.pingMs(server),
        get zone() {
          return zones[server];
        },
      },
    ]),
  );
  void new Homing(
    { servers: SERVERS, name, zone },
    {
      members: () => MEMBERS,
      current: () => links.get(bus.server),
      call: async ({ server }) => new Set(bus.answering.get(server) ?? MEMBERS),
      visitOthers: async (here) => {
        bus.visits++;
        return [...links.values()].filter((link) => link !== here && link.server !== bus.down);
      },
      visitAgain: async (link) => link,
      moveTo: async ({ server }) => {
        bus.server = server;
        bus.moves++;
      },
      leave: () => Promise.resolve(),
      nameOf: ({ server }) => server,
      nowMs: Date.now,
    },
  );
  return bus;
}

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());
const pass = (seconds: number) => vi.advanceTimersByTimeAsync(1_000 * seconds);

it('processes without zones that have all ended up on one server spread out again', async () => {
  const processes = MEMBERS.map((name) => processWith(name));
  await pass(5);
  expect(processes.map(({ server }) => server).toSorted()).toEqual(SERVERS);
  expect(processes.map(({ server }) => server)).toEqual(MEMBERS.map((name) => serverFor(name, SERVERS)));
});

it.each(MEMBERS)('%s moves to the server of its zone, and then looks no further', async (name) => {
  const bus = processWith(name, 'c');
  await pass(5);
  expect(bus.server).toBe('nats-2');
  await pass(600);
  expect(bus.visits).toBe(1);
});

it.each(MEMBERS)(
  '%s starts while the server of its zone is away, and uses it about ten seconds after it is back',
  async (name) => {
    const bus = processWith(name, 'c');
    bus.down = 'nats-2';
    await pass(15);
    bus.down = '';
    await pass(12);
    expect(bus.server).toBe('nats-2');
  },
);

it('a process in a zone without a server looks for one only once a minute', async () => {
  const bus = processWith('storage-0', 'd');
  await pass(600);
  expect(bus.visits).toBe(10);
});

it('a process finds a server that has moved into its zone', async () => {
  const bus = processWith('storage-0', 'd');
  await pass(30);
  const other = SERVERS.find((server) => server !== bus.server) ?? '';
  bus.zones[other] = 'd';
  await pass(60);
  expect(bus.server).toBe(other);
});

it.each([
  { fault: 'is down', down: 'nats-2', answering: MEMBERS },
  { fault: 'has lost its routes', down: '', answering: [] },
  { fault: 'lacks one route', down: '', answering: MEMBERS.slice(1) },
])('a process stays away from its home while that server $fault', async ({ down, answering }) => {
  const bus = processWith('storage-0', 'c');
  await pass(5);
  Object.assign(bus, { server: 'nats-0', down, answering: new Map([['nats-2', answering]]) });
  await pass(120);
  expect(bus.server).toBe('nats-0');
  Object.assign(bus, { down: '', answering: new Map() });
  await pass(12);
  expect(bus.server).toBe('nats-2');
});

it.each(['c', 'without a server'])(
  'a process in the zone %s returns ever more rarely to a server that keeps failing',
  async (zone) => {
    const bus = processWith('storage-0', zone);
    await pass(5);
    const home = bus.server;
    // The process is so busy that all its pings are slow.
    bus.pingMs = () => 20;
    const other = SERVERS.find((server) => server !== home) ?? '';
    let returns = 0;
    for (let second = 0; second < 3_600; second += 5) {
      await pass(5);
      if (bus.server === home) returns++;
      bus.server = other;
    }
    expect(returns).toBeGreaterThan(4);
    expect(returns).toBeLessThan(12);
  },
);

it('a process leaves a server that is far slower than the others, and returns only when it has recovered', async () => {
  const bus = processWith('storage-0', 'a');
  await pass(20);
  bus.pingMs = (server) => (server === 'nats-0' ? 40 : 1);
  await pass(5);
  expect(bus.server).not.toBe('nats-0');
  await pass(600);
  expect(bus.moves).toBe(1);
  bus.pingMs = () => 1;
  await pass(12);
  expect(bus.server).toBe('nats-0');
});

it('a process whose pings of all servers are slow stays where it is', async () => {
  const bus = processWith('storage-0', 'a');
  bus.pingMs = (server) => (server === 'nats-0' ? 60 : 25);
  await pass(600);
  expect(bus.moves).toBe(0);
});

it('a process returns ever more rarely to a server that is slow only while it is used', async () => {
  const bus = processWith('storage-0', 'a');
  bus.pingMs = (server) => (server === 'nats-0' && bus.server === server ? 40 : 1);
  await pass(3_600);
  expect(bus.moves).toBeLessThan(22);
});
