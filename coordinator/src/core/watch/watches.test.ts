import { must } from '@circlet/shared/assert.ts';
import { emptyState, type KeyState } from '@circlet/shared/causality/key-state.ts';
import { plainTtl } from '@circlet/shared/causality/ttl.ts';
import { digestOf } from '@circlet/shared/causality/state-codec.ts';
import { fromLatin1, latin1 } from '@circlet/shared/codec/bytes.ts';
import { emptyContext } from '@circlet/shared/causality/context.ts';
import { type Changed, type Changes, ORIGIN } from '@circlet/shared/protocol/coordinator-node/changes.ts';
import type { FrameHeader } from '@circlet/shared/protocol/frame.ts';
import { Ring, type Topology } from '@circlet/shared/ring/topology.ts';
import { describe, expect, it } from 'vitest';
import {
  DIGEST_KEY,
  lettersIn,
  OWNERS,
  sibling,
  stateWith,
  TOPOLOGY,
} from '../../../testing/scripted-env.ts';
import { NodeView } from '../cluster/node-view.ts';
import type { ListResponse } from '../list/page.ts';
import { type CoordinatorTimer, CoordinatorCycle } from '../cycle.ts';
import { Scheduler } from '../flow/scheduler.ts';
import type { WatchBatch, WatchEvent } from './contract.ts';
import { decodeCursor, encodeCursor, isCursor } from './cursor.ts';
import { type KeyRead, keyReadOf } from './key-read.ts';
import { Watches } from './watches.ts';

const BUCKET = '\x01b';
const PREFIX = { key: fromLatin1(BUCKET), isPrefix: true };
const ONE_KEY = { key: fromLatin1(`${BUCKET}k`), isPrefix: false };
const [X, Y] = [stateWith(sibling('X', 'a')), stateWith(sibling('Y', 'b'))];
const at = (stamp: number) => ({ life: 1, stamp });

/** The watch machine alone. The test plays the owners a, b and c, the reads, the clock and the clients. */
class Rig {
  nowMs = 0;
  readonly down = new Set<string>();
  /** The requests that have no reply yet. */
  asked: (Changes & { node: string })[] = [];
  reads: { key: string; atMs: number; done: (keyRead: KeyRead | undefined) => void }[] = [];
  readonly pages: { from: string; done: (page: ListResponse | undefined) => void }[] = [];
  readonly cluster = {
    ring: new Ring(TOPOLOGY, DIGEST_KEY),
    isSettled: true,
    isUsable: (name: string) => !this.down.has(name),
    node: (name: string) => must(this.views.get(name), 'a member'),
    sendTopology: () => undefined,
  };
  private readonly views = new Map(TOPOLOGY.members.map(({ name }) => [name, new NodeView(name)]));
  private readonly cycle = new CoordinatorCycle();
  private readonly clients: Client[] = [];
  private timers: { atMs: number; timer: CoordinatorTimer }[] = [];
  private readonly scheduler: Scheduler;
  private readonly watches: Watches;

  constructor() {
    const { cycle } = this;
    for (const view of this.views.values()) view.recordMessage('boot', 0);
    this.scheduler = new Scheduler(this.cycle);
    this.watches = new Watches(
      cycle,
      this.scheduler,
      this.cluster,
      {
        get atMs() {
          return cycle.nowMs;
        },
        setTime: () => undefined,
        get: (key, _, done) => this.reads.push({ key: latin1(key).slice(2), atMs: this.nowMs, done }),
        list: (from, _, done) => this.pages.push({ from: latin1(from).slice(2), done }),
      },
      DIGEST_KEY,
    );
  }

  /** Handles one event, and then the pulls of the clients that it has answered. */
  run(event: (watches: Watches) => void): void {
    this.cycle.begin({ monoMs: this.nowMs, wallMs: 0 });
    event(this.watches);
    this.scheduler.run();
    const answered: Client[] = [];
    for (const effect of this.cycle.effects) {
      if (effect.kind === 'send' && effect.message.kind === 'changes')
        this.asked.push({ ...effect.message, node: effect.to.name });
      if (effect.kind === 'schedule') this.timers.push({ ...effect, atMs: this.nowMs + effect.afterMs });
      if (effect.kind !== 'respond' || effect.answer.kind !== 'watchBatch') continue;
      const client = must(this.clients[effect.id], 'a client');
      client.batches.push(effect.answer);
      answered.push(client);
    }
    for (const client of answered) if (client.isReading) this.pull(client);
  }

  open(range = PREFIX, cursor?: string): Client {
    const client = new Client(this.clients.length);
    this.clients.push(client);
    this.run((watches) => watches.open({ ...range, stream: client.id, cursor, atMs: this.nowMs }));
    this.pull(client);
    return client;
  }

  /** Opens the first stream of an empty bucket, at position 10 of every owner. */
  synced(range = PREFIX): Client {
    const client = this.open(range);
    for (const node of OWNERS) if (!this.down.has(node)) this.reply(node, 10);
    if (range.isPrefix) this.list([]);
    else this.read(emptyState);
    client.take();
    return client;
  }

  pull({ id }: Client): void {
    this.run((watches) => watches.pull({ id, stream: id, atMs: undefined }));
  }

  /** Answers the latest request to a node. */
  reply(node: string, stamp: number, rows: Record<string, KeyState> = {}, rest: Partial<Changed> = {}) {
    const request = must(
      this.asked.findLast((each) => each.node === node),
      `a request to ${node}`,
    );
    this.asked = this.asked.filter((each) => each !== request);
    const keys = Object.entries(rows).map(([key, state]) => ({
      key: fromLatin1(BUCKET + key),
      digest: latin1(digestOf(DIGEST_KEY, state)),
    }));
    const reply: Changed = { id: request.id, status: 'current', keys, position: at(stamp), scan: undefined };
    const from = { name: node, boot: this.cluster.node(node).boot } as FrameHeader;
    this.run((watches) => watches.onChanged(from, { ...reply, ...rest }));
    return request;
  }

  /** Ends the oldest read, or that of a key. Without a state it fails. */
  read(state: KeyState | undefined, key?: string): void {
    const read = must(
      this.reads.find((each) => each.key === (key ?? each.key)),
      'a read',
    );
    this.reads = this.reads.filter((each) => each !== read);
    const result = state && { state, context: emptyContext, atMs: read.atMs };
    this.run(() => read.done(result && keyReadOf(DIGEST_KEY, fromLatin1(BUCKET + read.key), result)));
  }

  list(keys: readonly string[], next?: string, missing: number[] = []): void {
    const { done } = must(this.pages.shift(), 'a listing');
    const names = keys.map((key) => ({ key: fromLatin1(BUCKET + key), isUnsure: false }));
    this.run(() =>
      done({
        kind: 'listed',
        names,
        next: next ? fromLatin1(BUCKET + next) : undefined,
        missing,
        unreadable: [],
      }),
    );
  }

  adopt(changes: Partial<Topology>): void {
    this.cluster.ring = new Ring({ ...TOPOLOGY, epoch: 2, ...changes }, DIGEST_KEY);
    this.run((watches) => watches.onTopology());
  }

  wait(ms: number): void {
    for (const untilMs = this.nowMs + ms; this.nowMs < untilMs;) {
      this.nowMs += 10;
      if (this.nowMs % 200 === 0) this.run((watches) => watches.tick());
      for (const { atMs, timer } of this.timers)
        if (atMs === this.nowMs && timer.kind === 'watchExpiry') this.run((w) => w.onExpiry(timer.feed));
    }
  }
}

class Client {
  readonly id: number;
  readonly batches: WatchBatch[] = [];
  isReading = true;
  private taken = 0;

  constructor(id: number) {
    this.id = id;
  }

  get last(): WatchBatch {
    return must(this.batches.at(-1), 'a batch');
  }

  get stamps() {
    return decodeCursor(DIGEST_KEY, PREFIX, this.last.cursor ?? '')?.positions.map(({ stamp }) => stamp);
  }

  /** Returns the events since the last call. */
  take(): string[] {
    const batches = this.batches.slice(this.taken);
    this.taken = this.batches.length;
    return batches.flatMap(({ events }) => events.map(textOf));
  }
}

function textOf(event: WatchEvent): string {
  if (event.kind !== 'change') return event.kind === 'reset' ? `reset ${event.reason}` : 'synced';
  const letters = event.result.kind === 'read' ? lettersIn(event.result.read.state).join('') : '';
  return `${latin1(event.key).slice(2)}=${letters}`;
}

const keysFrom = (first: number, count: number) => Array.from({ length: count }, (_, i) => `k${first + i}`);
const rowsOf = (keys: readonly string[]) => Object.fromEntries(keys.map((key) => [key, X]));

// @rule 34
describe('reading the keys that owners report', () => {
  it('reads once for three reports and a thousand watchers, who get the same object', () => {
    const rig = new Rig();
    const clients = Array.from({ length: 1_000 }, () => rig.open(ONE_KEY));
    expect(rig.asked).toHaveLength(3);
    for (const node of OWNERS) rig.reply(node, 10);
    rig.read(emptyState);
    rig.reply('a', 11, { k: X });
    rig.reply('b', 11, { k: X });
    rig.read(X);
    rig.reply('c', 11, { k: X });
    expect(rig.reads).toEqual([]);
    expect(clients[999]?.take()).toEqual(['reset start', 'k=', 'synced', 'k=X']);
    expect(new Set(clients.map(({ last }) => last.events[0])).size).toBe(1);
  });

  it('reads again after a read that missed the state of a report, and repeats no event', () => {
    const rig = new Rig();
    const client = rig.synced();
    rig.reply('a', 11, { k: X });
    rig.read(X);
    rig.reply('a', 12, { k: Y });
    rig.reply('b', 12, { k: Y });
    expect(rig.reads).toHaveLength(1);
    rig.read(X);
    rig.read(Y);
    expect(client.take()).toEqual(['k=X', 'k=Y']);
  });

  it('does not skip a report for a stream whose listing missed the last event', () => {
    const rig = new Rig();
    const first = rig.synced();
    rig.reply('a', 11, { k: X });
    rig.read(X);
    const second = rig.open();
    rig.list([]);
    rig.reply('b', 11, { k: X });
    rig.read(X);
    expect(first.take()).toEqual(['k=X']);
    expect(second.take()).toEqual(['reset start', 'synced', 'k=X']);
  });

  it('does not skip a report for a stream whose own read went back', () => {
    const rig = new Rig();
    rig.synced();
    const second = rig.open();
    rig.reply('a', 11, { k: Y });
    rig.list(['k']);
    expect(rig.reads).toHaveLength(1);
    rig.read(Y);
    rig.read(X);
    rig.reply('b', 11, { k: Y });
    rig.read(Y);
    expect(second.take()).toEqual(['reset start', 'k=Y', 'k=X', 'synced', 'k=Y']);
  });

  it("does not skip a report during a stream's own read, which may still go back", () => {
    const rig = new Rig();
    const client = rig.open();
    for (const node of OWNERS) rig.reply(node, 10);
    rig.reply('a', 11, { k: Y });
    rig.read(Y);
    rig.list(['k']);
    rig.reply('b', 11, { k: Y });
    rig.reply('c', 11, { k: Y });
    rig.read(X);
    while (rig.reads.length > 0) rig.read(Y);
    expect(client.take()).toEqual(['reset start', 'k=Y', 'k=X', 'synced', 'k=Y']);
  });

  it('stays current and advances its cursor on a prefix that always has a read under way', () => {
    const rig = new Rig();
    const client = rig.synced();
    const before = client.batches.length;
    for (let stamp = 11; stamp <= 100; stamp++) {
      const rows = { hot: stateWith(sibling(`${stamp}`, 'a')), [`k${stamp}`]: X };
      for (const node of OWNERS) rig.reply(node, stamp, rows, { status: stamp % 3 ? 'current' : 'more' });
      rig.wait(100);
      rig.read(X, 'hot');
      if (stamp > 11) rig.read(X, `k${stamp - 1}`);
    }
    expect(new Set(client.batches.slice(before).map(({ isCurrent }) => isCurrent))).toEqual(new Set([true]));
    expect(client.stamps).toEqual([99, 99, 99]);
  });

  it('is not current once the owners have had more to report for seconds', () => {
    const rig = new Rig();
    const client = rig.synced();
    for (let stamp = 11; stamp <= 40; stamp++) {
      for (const node of OWNERS) rig.reply(node, stamp, {}, { status: 'more' });
      rig.wait(100);
    }
    expect(client.last.isCurrent).toBe(false);
  });

  it('is current after an outage only when it has sent what changed meanwhile', () => {
    const rig = new Rig();
    const client = rig.synced();
    rig.wait(20_000);
    for (const node of OWNERS) rig.reply(node, 11, { k: X });
    expect(client.last.isCurrent).toBe(false);
    rig.read(X);
    expect(client.last.isCurrent).toBe(true);
  });

  it('is current while a quorum of owners is heard, and asks a restarted node from its position', () => {
    const rig = new Rig();
    const client = rig.synced();
    const isCurrentAfter = (node: string) => {
      rig.down.add(node);
      rig.wait(200);
      return client.last.isCurrent;
    };
    expect(isCurrentAfter('a')).toBe(true);
    expect(isCurrentAfter('b')).toBe(false);
    rig.down.delete('a');
    rig.cluster.node('a').recordMessage('next boot', rig.nowMs);
    rig.wait(200);
    expect(rig.reply('a', 10)).toMatchObject({ since: at(10), mayHold: false });
    expect(client.last.isCurrent).toBe(true);
    expect(client.take()).toEqual([]);
  });

  it('waits only once for a node that never answers, and asks it rarely', () => {
    const rig = new Rig();
    rig.open();
    rig.reply('a', 10);
    rig.reply('b', 10);
    expect(rig.pages).toHaveLength(0);
    rig.wait(600);
    expect(rig.pages).toHaveLength(1);
    rig.wait(60_000);
    expect(rig.asked.filter(({ node }) => node === 'c').length).toBeLessThan(12);
    rig.open(ONE_KEY);
    rig.reply('a', 10);
    rig.reply('b', 10);
    expect(rig.reads).toHaveLength(1);
  });

  it('asks nothing more once its last stream is closed', () => {
    const rig = new Rig();
    const client = rig.synced();
    rig.run((watches) => watches.close(client.id));
    rig.reply('a', 11, { k: X });
    rig.asked = [];
    rig.wait(20_000);
    expect([...rig.asked, ...rig.reads]).toEqual([]);
  });
});

// @rule 35
describe('cursors', () => {
  it('holds the cursor back while a read fails, but not the events of other keys', () => {
    const rig = new Rig();
    const client = rig.synced();
    rig.reply('a', 11, { bad: X });
    rig.wait(3_000);
    rig.read(undefined);
    rig.reply('a', 12, { good: X });
    expect(rig.reads.map(({ key }) => key)).toEqual(['good']);
    rig.read(X);
    expect(client.take()).toEqual(['good=X']);
    expect(client.stamps).toEqual([10, 10, 10]);
    expect(client.last.isCurrent).toBe(false);
    rig.wait(200);
    rig.read(X);
    expect(client.take()).toEqual(['bad=X']);
    expect(client.stamps).toEqual([12, 10, 10]);
    expect(client.last.isCurrent).toBe(true);
  });

  it('lets the cursor advance on a key that changes during every read', () => {
    const rig = new Rig();
    const client = rig.synced();
    rig.reply('a', 11, { k: X });
    rig.reply('a', 12, { k: Y });
    rig.read(X);
    expect(client.stamps).toEqual([11, 10, 10]);
  });

  it('resumes from the positions of a cursor without disturbing the other streams', () => {
    const rig = new Rig();
    const first = rig.synced();
    const { cursor } = first.last;
    rig.reply('a', 11, { k: X });
    rig.read(X);
    const second = rig.open(PREFIX, cursor);
    expect(rig.reply('a', 11, { k: X })).toMatchObject({ since: at(10), mayHold: false });
    rig.wait(4_000);
    expect(second.stamps).toEqual([10, 10, 10]);
    rig.read(X);
    expect(first.take()).toEqual(['k=X']);
    expect(second.take()).toEqual(['k=X']);
    expect(second.stamps).toEqual([11, 10, 10]);
  });

  it('gives a resumed stream no read that began before it, and may be older than its cursor', () => {
    const rig = new Rig();
    const other = new Rig();
    const client = other.synced();
    for (const node of OWNERS) other.reply(node, 12, { k: Y });
    other.read(Y);
    other.wait(4_000);
    const first = rig.synced();
    rig.reply('a', 11, { k: X });
    for (const node of OWNERS) rig.reply(node, 13, { k: Y });
    const resumed = rig.open(PREFIX, client.last.cursor);
    rig.read(X);
    expect(client.stamps).toEqual([12, 12, 12]);
    expect(first.take()).toEqual(['k=X']);
    expect(resumed.take()).toEqual([]);
  });

  it('reads again for a stream that joined during a read, even if a later report names its result', () => {
    const rig = new Rig();
    const first = rig.synced();
    rig.reply('a', 11, { k: X });
    const second = rig.open();
    rig.list([]);
    rig.reply('b', 11, { k: X });
    while (rig.reads.length > 0) rig.read(X);
    expect(first.take()).toEqual(['k=X']);
    expect(second.take()).toEqual(['reset start', 'synced', 'k=X']);
  });

  it('keeps the positions of a cursor while the coordinator knows no topology', () => {
    const { cursor } = new Rig().synced().last;
    const rig = new Rig();
    Object.assign(rig.cluster, { ring: undefined });
    const client = rig.open(PREFIX, cursor);
    rig.wait(4_000);
    expect(client.stamps).toEqual([10, 10, 10]);
  });

  it('catches up by itself with the keys that a running scan has already reported', () => {
    const rig = new Rig();
    const { cursor } = rig.synced().last;
    rig.reply('a', 10, { k: X }, { status: 'more', scan: { began: at(20), from: ONE_KEY.key } });
    rig.read(X);
    rig.open(PREFIX, cursor);
    expect(rig.asked.at(-1)).toMatchObject({ node: 'a', since: at(10), scan: undefined });
  });

  it('asks a node that gave no position before the listing for all of its rows', () => {
    const rig = new Rig();
    rig.down.add('c');
    const client = rig.synced();
    expect(client.stamps).toEqual([10, 10, 0]);
    rig.down.clear();
    rig.wait(200);
    rig.reply('c', 30);
    expect(rig.reply('c', 30, { k: X }).since).toEqual(ORIGIN);
    rig.read(X);
    expect(client.take()).toEqual(['k=X']);
    expect(client.stamps).toEqual([10, 10, 30]);
  });

  it('fits a header with 255 nodes, and decodes only what it issued for the same range', () => {
    const positions = Array.from({ length: 255 }, () => ({ life: 2 ** 32 - 1, stamp: 2 ** 53 - 1 }));
    const cursor = { owners: '0123abcd', disks: '4567cdef', positions };
    const text = encodeCursor(DIGEST_KEY, PREFIX, cursor);
    expect(isCursor(text)).toBe(true);
    expect(text.length).toBeLessThan(5_200);
    expect(decodeCursor(DIGEST_KEY, PREFIX, text)).toEqual(cursor);
    expect(decodeCursor(DIGEST_KEY, { ...PREFIX, isPrefix: false }, text)).toBeUndefined();
    for (const bad of ['', '-', 'é'.repeat(30), text.slice(0, -1), text.replace('0', '1')])
      expect(decodeCursor(DIGEST_KEY, PREFIX, bad)).toBeUndefined();
  });
});

// @rule 36
describe('resets', () => {
  const otherDisk = TOPOLOGY.members.map((each) =>
    each.name === 'a' ? { ...each, disk: '0'.repeat(32) } : each,
  );

  it.each<[string, Partial<Topology>, string[]]>([
    ['a new epoch', {}, []],
    ['other owners', { owners: [[0, 1, 3]] }, ['reset topology']],
    ['another generation', { generation: 'incarnation-0002' }, ['reset topology']],
    ['another disk', { members: otherDisk }, ['reset disk']],
  ])('treats %s alike in an open stream and a resumed one', (_, changes, events) => {
    const rig = new Rig();
    const client = rig.synced();
    const { cursor } = client.last;
    rig.adopt(changes);
    expect(client.take()).toEqual(events);
    expect(rig.open(PREFIX, cursor).take()).toEqual(events);
  });

  it('resets only the stream whose cursor a node calls outdated', () => {
    const rig = new Rig();
    const first = rig.synced();
    const { cursor } = first.last;
    rig.reply('a', 20);
    const second = rig.open(PREFIX, cursor);
    rig.reply('a', 20, {}, { status: 'reaped' });
    expect(second.last.cursor).toBeUndefined();
    rig.list([]);
    expect(first.take()).toEqual([]);
    expect(second.take()).toEqual(['reset reaped', 'synced']);
  });

  it('drops a read that began before a node reported a loss', () => {
    const rig = new Rig();
    const client = rig.synced();
    rig.reply('a', 11, { k: X });
    rig.reply('a', 12, {}, { status: 'lost' });
    rig.read(X);
    expect(client.take()).toEqual(['reset disk']);
  });

  it('sends synced only when every vnode was listed and every key read', () => {
    const rig = new Rig();
    const client = rig.open();
    for (const node of OWNERS) rig.reply(node, 10);
    rig.list([], undefined, [0]);
    rig.wait(200);
    rig.list(['k']);
    rig.read(undefined);
    rig.wait(4_000);
    expect(client.take()).toEqual(['reset start']);
    expect(client.last.cursor).toBeUndefined();
    rig.read(X);
    expect(client.take()).toEqual(['k=X', 'synced']);
  });
});

// @rule 37
describe('bounds', () => {
  it('lists no faster than its client pulls', () => {
    const rig = new Rig();
    const client = rig.open();
    for (const node of OWNERS) rig.reply(node, 10);
    let listed = 0;
    const serve = () => {
      while (rig.pages.length + rig.reads.length > 0) {
        if (rig.reads.length > 0) rig.read(X);
        else rig.list(keysFrom(listed, 250), (listed += 250) < 3_000 ? `l${10_000 + listed}` : undefined);
      }
    };
    client.isReading = false;
    serve();
    expect(listed).toBeLessThan(1_500);
    client.isReading = true;
    rig.pull(client);
    serve();
    expect(client.take()).toEqual(['reset start', ...keysFrom(0, 3_000).map((key) => `${key}=X`), 'synced']);
  });

  it('drops a stream that does not pull from its feed, and lets it catch up from its own position', () => {
    const rig = new Rig();
    const [fast, slow] = [rig.synced(), rig.open()];
    rig.list([]);
    slow.isReading = false;
    for (let page = 0; page < 8; page++) {
      rig.reply('a', 11 + page, rowsOf(keysFrom(250 * page, 250)));
      while (rig.reads.length > 0) rig.read(X);
    }
    expect(fast.take()).toHaveLength(2_000);
    slow.isReading = true;
    slow.take();
    rig.pull(slow);
    expect(slow.take()).toHaveLength(1_024);
    expect(slow.stamps).toEqual([14, 10, 10]);
    expect(rig.reply('a', 18, { late: X }).since).toEqual(at(14));
    rig.read(X);
    expect(slow.take()).toEqual(['late=X']);
    expect(slow.stamps).toEqual([18, 10, 10]);
    expect(fast.take()).toEqual([]);
  });

  it('the watch of a prefix reports the expiry of each of 600 listed keys', () => {
    const rig = new Rig();
    const client = rig.open();
    const expiring = stateWith({ ...sibling('X', 'a'), writtenAtMs: 50, packedTtl: plainTtl(1) });
    for (const node of OWNERS) rig.reply(node, 10);
    rig.list(Array.from({ length: 600 }, (_, i) => `k${i}`));
    while (rig.reads.length > 0) rig.read(expiring);
    client.take();
    rig.wait(1_200);
    while (rig.reads.length > 0) rig.read(expiring);
    expect(client.take()).toHaveLength(600);
  });

  it('reads a single key again when its TTL ends', () => {
    const rig = new Rig();
    const client = rig.synced(ONE_KEY);
    const expiring = stateWith({ ...sibling('X', 'a'), writtenAtMs: 50, packedTtl: plainTtl(1) });
    rig.reply('a', 11, { k: expiring });
    rig.read(expiring);
    rig.wait(2_000);
    expect(rig.reads).toMatchObject([{ key: 'k', atMs: 1_050 }]);
    rig.read(expiring);
    rig.wait(2_000);
    expect(client.take()).toHaveLength(2);
    expect(rig.reads).toEqual([]);
  });
});
