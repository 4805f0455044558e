import { isDeepStrictEqual } from 'node:util';
import { coordinatorHeartbeat } from '@circlet/shared/protocol/last-release.ts';
import type { FrameHeader } from '@circlet/shared/protocol/frame.ts';
import type { Message } from '@circlet/shared/protocol/message.ts';
import { INCARNATION_JUMP_MAX } from '@circlet/shared/swim/member.ts';
import { NO_TOPOLOGY } from '@circlet/shared/ring/topology.ts';
import { cases, runs } from '@circlet/shared/testing/cases.ts';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { MemoryStore } from './store/memory-store.ts';
import { messages, type Sender, senders } from '../../testing/messages.ts';
import { copyOf } from '../../testing/one-key.ts';
import { type Pod, readyNet, ring, wired } from '../../testing/pods.ts';
import { FIVE, five, isUntouched, lead, read } from '../../testing/requests.ts';
import { keyOf, ownersOf } from '../../testing/ring.ts';
import { decodeRow } from './store/row.ts';
import type { ScanLimits, Locator, Lookup, ScanResult, Table } from './store/store.ts';

const MEMBERS = FIVE.members.map(({ name }) => name);

const gossip = (updates: Extract<Message, { kind: 'swim' }>['updates'], incarnation = 0): Message => ({
  kind: 'swim',
  step: 'ping',
  seq: 1,
  incarnation,
  target: [],
  reached: false,
  updates,
});

const headerLike = (pod: Pod) => ({ epoch: pod.epoch, topology: pod.topology });

function statuses(pod: Pod, net = five().net): readonly string[] {
  const [reply] = net.fromCoordinator(pod, { ...coordinatorHeartbeat(0), id: 1 });
  return reply?.kind === 'heartbeatAck' ? reply.members.map(({ name, status }) => `${name} ${status}`) : [];
}

/** Bad input to the storage node that no other test in this directory covers. */
describe('invalid messages from a peer', () => {
  it('a node does not believe gossip that all members are down without probing them itself', () => {
    const { net, a } = five();
    const dead = MEMBERS.map((name) => ({ name, status: 'down' as const, incarnation: 0 }));
    for (let i = 0; i < 20; i++) net.fromPeer(a, { name: 'e', ...headerLike(a) }, gossip(dead));
    expect(statuses(a, net).filter((line) => line.endsWith('down'))).toEqual([]);
    net.run(20_000);
    expect(statuses(a, net)).toEqual(MEMBERS.map((name) => `${name} alive`));
  });

  it.each<[string, Message]>([
    ['of a third node', gossip([{ name: 'b', status: 'suspect', incarnation: Number.MAX_SAFE_INTEGER }])],
    ['of the receiver', gossip([{ name: 'a', status: 'suspect', incarnation: Number.MAX_SAFE_INTEGER }])],
    ['of the sender', gossip([], Number.MAX_SAFE_INTEGER)],
  ])('a node logs and ignores gossip with an absurd incarnation %s, and keeps serving', (_, message) => {
    const { net, a } = five();
    net.fromPeer(a, { name: 'e', ...headerLike(a) }, message);
    expect(net.events('a')).toEqual(['bad_gossip']);
    const [reply] = net.fromCoordinator(a, { ...coordinatorHeartbeat(0), id: 1 });
    const members = reply?.kind === 'heartbeatAck' ? reply.members : [];
    expect(members.map(({ name, status }) => `${name} ${status}`)).toEqual(
      MEMBERS.map((name) => `${name} alive`),
    );
    expect(Math.max(...members.map(({ incarnation }) => incarnation))).toBeLessThanOrEqual(
      INCARNATION_JUMP_MAX + 1,
    );
    net.run(30_000);
    expect(net.fromCoordinator(a, lead(net, copyOf(1)))).toMatchObject([{ outcome: 'minted' }]);
    expect(statuses(a, net).filter((line) => line.endsWith('down'))).toEqual([]);
  });

  it('a node ignores gossip from a non-member', () => {
    const { net, a } = five();
    net.fromPeer(
      a,
      { name: 'stranger', ...headerLike(a) },
      gossip([{ name: 'b', status: 'down', incarnation: 0 }]),
    );
    expect(net.events('a')).toEqual(['bad_gossip']);
    expect(statuses(a, net)).toEqual(MEMBERS.map((name) => `${name} alive`));
  });

  it('a node logs and ignores a message that the role of its sender may not send', () => {
    const { net, a } = five();
    const ping = gossip([]);
    expect(net.fromCoordinator(a, ping)).toEqual([]);
    expect(net.fromCoordinator(a, { kind: 'hintAck', entries: [] })).toEqual([]);
    expect(net.fromPeer(a, { name: 'b', ...headerLike(a) }, { kind: 'mergeReply', id: 1 })).toEqual([]);
    expect(net.events('a')).toEqual(['unexpected_message', 'unexpected_message', 'unexpected_message']);
  });

  it('a node logs and drops a request with a malformed key', () => {
    const { net, a } = five();
    for (const key of [
      new Uint8Array(0),
      Uint8Array.of(0, 1),
      Uint8Array.of(200, 1),
      keyOf('x').subarray(0, 2),
    ]) {
      expect(net.fromCoordinator(a, lead(net, copyOf(1), { key }))).toEqual([]);
      expect(net.fromCoordinator(a, read(net, { key }))).toEqual([]);
    }
    expect(new Set(net.events('a'))).toEqual(new Set(['bad_state']));
    expect(isUntouched(a)).toBe(true);
  });
});

function headerOf(to: Pod, { role, name, boot, toBoot: bootChoice, epoch }: Sender): FrameHeader {
  const shown = { this: to.epoch, older: 0, newer: to.epoch + 1 }[epoch] ?? 0;
  const topology = { this: to.topology, older: NO_TOPOLOGY, newer: 'x'.repeat(16) }[epoch] ?? NO_TOPOLOGY;
  const toBoot = { this: to.boot, another: 'CCCCCCCCCCC', any: undefined }[bootChoice];
  return { cluster: 'cluster!', role, name, boot, toBoot, number: 0, epoch: shown, topology };
}

describe('arbitrary messages', () => {
  it('a node handles any message without throwing, responds within the frame limit, and keeps serving', async () => {
    await fc.assert(
      fc.property(
        fc.array(fc.record({ message: messages, sender: senders, waitMs: fc.nat({ max: 300 }) }), {
          maxLength: 60,
          size: 'max',
        }),
        (inputs) => {
          const net = readyNet(FIVE, {}, ['a', 'b', 'c']);
          const a = net.pod('a');
          for (const { message, sender, waitMs } of inputs) {
            net.handle(a, wired(headerOf(a, sender), message));
            net.run(waitMs);
          }
          expect(a.node.readiness.ready).toBe(true);
          expect(net.fromCoordinator(a, lead(net, copyOf(200)))).toMatchObject([{ outcome: 'minted' }]);
          expect(net.fromCoordinator(a, read(net))).toMatchObject([{ kind: 'readReply' }]);
        },
      ),
      runs(150),
    );
  });
});

/** A store that fails at the n-th call from now, whichever method that is. */
class FailingStore extends MemoryStore {
  callsLeft = Number.POSITIVE_INFINITY;

  override get(table: Table, at: Locator): Lookup {
    this.fail();
    return super.get(table, at);
  }

  override put(table: Table, at: Locator, value: Uint8Array): void {
    this.fail();
    super.put(table, at, value);
  }

  override delete(table: Table, at: Locator): void {
    this.fail();
    super.delete(table, at);
  }

  override scanWithin(table: Table, after: Locator | undefined, limits: ScanLimits): ScanResult {
    this.fail();
    return super.scanWithin(table, after, limits);
  }

  override count(table: Table): number {
    this.fail();
    return super.count(table);
  }

  override bytes(): number {
    this.fail();
    return super.bytes();
  }

  override writeMeta(name: string, value: Uint8Array): void {
    this.fail();
    super.writeMeta(name, value);
  }

  private fail(): void {
    this.callsLeft--;
    if (this.callsLeft < 0) throw new Error('the store fails');
  }
}

function contents(store: FailingStore): unknown {
  store.callsLeft = Number.POSITIVE_INFINITY;
  return [
    store.scan('rows', undefined, 1000),
    store.scan('hints', undefined, 1000),
    store.readMeta('topology'),
  ];
}

describe('rule 20: a machine throws only before its first mutation, or reports that it has mutated', () => {
  const steps = fc.array(
    fc.record({
      message: messages,
      sender: senders,
      failAt: fc.oneof(fc.constant(undefined), fc.nat({ max: 2 })),
    }),
    { maxLength: 40, size: 'max' },
  );

  // @rule 20
  it('an event on which a node throws without reporting a mutation leaves no trace', async () => {
    const seen = { dropped: 0, discarded: 0, handled: 0 };
    await fc.assert(
      fc.property(steps, (inputs) => {
        const pair = new MachinePair();
        for (const { message, sender, failAt } of inputs) {
          const outcome = pair.handle(message, sender, failAt);
          seen[outcome]++;
          expect(pair.differences()).toEqual([]);
          if (outcome === 'discarded') return;
        }
      }),
      runs(400),
    );
    expect(seen.dropped).toBeGreaterThan(cases(50));
    expect(seen.discarded).toBeGreaterThan(cases(10));
    expect(seen.handled).toBeGreaterThan(cases(1000));
  });

  // @rule 20
  it('a store failure between the entries of one hint ack leaves no unreported mutation', () => {
    for (let failAt = 0; failAt < 8; failAt++) {
      const pair = new MachinePair();
      const target =
        MEMBERS.toSorted((x, y) => pair.ackEntriesFor(y).length - pair.ackEntriesFor(x).length)[0] ?? '';
      const entries = pair.ackEntriesFor(target);
      expect(entries.length).toBeGreaterThan(1);
      const peer = {
        role: 'storage',
        name: target,
        boot: 'BBBBBBBBBBB',
        toBoot: 'this',
        epoch: 'this',
      } as const;
      const outcome = pair.handle({ kind: 'hintAck', entries }, peer, failAt);
      if (outcome !== 'discarded') expect(pair.differences()).toEqual([]);
    }
  });
});

/**
 * Two machines that get the same events, except those on which the victim throws without mutating. They must
 * stay identical.
 */
class MachinePair {
  private readonly victimStore = seeded();
  private readonly controlStore = seeded();
  private readonly victim = readyNet(FIVE, { store: this.victimStore }, ['a']).pod('a');
  private readonly control = readyNet(FIVE, { store: this.controlStore }, ['a']).pod('a');
  private effects: readonly [victim: unknown, control: unknown] = [undefined, undefined];
  private nowMs = 4000;

  handle(message: Message, sender: Sender, failAt: number | undefined): 'handled' | 'dropped' | 'discarded' {
    const now = { monoMs: this.nowMs++, wallMs: 1_700_000_000_000 };
    const event = wired(headerOf(this.victim, sender), message);
    const before = this.victim.node.mutations;
    this.victimStore.callsLeft = failAt ?? Number.POSITIVE_INFINITY;
    this.victimStore.begin();
    try {
      const effects = this.victim.node.handle(event, now);
      this.victimStore.commit();
      this.effects = [effects, this.control.node.handle(event, now)];
      return 'handled';
    } catch {
      if (this.victim.node.mutations === before) {
        this.victimStore.commit();
        return 'dropped';
      }
      // The host discards the machine and rolls back the commit group.
      this.victimStore.rollback();
      return 'discarded';
    }
  }

  /** Returns the ack entries for all hints that target this node. */
  ackEntriesFor(name: string): readonly { readonly key: Uint8Array; readonly digest: string }[] {
    return this.victimStore.scan('hints', undefined, 1000).flatMap((entry) => {
      if (entry.kind === 'corrupt') return [];
      const { hintSlots, digest } = decodeRow(entry.value);
      const slot = ownersOf(ring(FIVE), entry.at.key).indexOf(name);
      return slot >= 0 && (hintSlots & (1 << slot)) !== 0 ? [{ key: entry.at.key, digest }] : [];
    });
  }

  differences(): readonly string[] {
    const [left, right] = this.effects;
    const effects = isDeepStrictEqual(left, right) ? [] : ['effects'];
    const stores = isDeepStrictEqual(contents(this.victimStore), contents(this.controlStore))
      ? []
      : ['stores'];
    return [...effects, ...stores];
  }
}

/** Returns a store for node a with the topology and some rows and hints. */
function seeded(): FailingStore {
  const store = new FailingStore(FIVE.members.find(({ name }) => name === 'a')?.disk);
  const { net, a } = five();
  for (let i = 0; i < 6; i++)
    net.fromCoordinator(a, lead(net, copyOf(i), { key: keyOf(`key ${i}`), hintSlots: 3 }));
  store.begin();
  for (const table of ['rows', 'hints'] as const) {
    for (const entry of a.store.scan(table, undefined, 100)) {
      if (entry.kind === 'found') store.put(table, entry.at, entry.value);
    }
  }
  store.writeMeta('topology', a.store.readMeta('topology') ?? new Uint8Array(0));
  store.commit();
  return store;
}
