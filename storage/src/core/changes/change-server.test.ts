import { join } from 'node:path';
import { must } from '@circlet/shared/assert.ts';
import { contextOf } from '@circlet/shared/causality/context.ts';
import { stateOfOnly } from '@circlet/shared/causality/key-state.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import {
  type Changed,
  type ChangePosition,
  type Changes,
  HELD_MAX,
  HOLD_MS,
  ORIGIN,
} from '@circlet/shared/protocol/coordinator-node/changes.ts';
import type { Message } from '@circlet/shared/protocol/message.ts';
import { NO_DIGEST } from '@circlet/shared/protocol/coordinator-node/replica.ts';
import { fullKey } from '@circlet/shared/ring/key.ts';
import { encodeTopology, type Topology } from '@circlet/shared/ring/topology.ts';
import { atomicSibling, liveValue } from '@circlet/shared/testing/atomic.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { describe, expect, it } from 'vitest';
import { type Copy, copyOf, DIGEST_KEY } from '../../../testing/one-key.ts';
import { damage, Net, type PodOptions, ring, storeWith } from '../../../testing/pods.ts';
import { lead, read, refusals, stored } from '../../../testing/requests.ts';
import { diskOf, keyOf, keyOfOthers, topologyOf } from '../../../testing/ring.ts';
import { fill, keysOf, putRow, REPAIR, stateWith } from '../../../testing/rows.ts';
import { SqliteStore } from '../../sqlite/sqlite-store.ts';
import { decodePiece, piecesOf, putPiece } from '../backup/pieces.ts';
import { locate } from '../hints/hint-ledger.ts';
import { RoundRecord } from '../reaping/round-record.ts';
import { MemoryStore } from '../store/memory-store.ts';
import { decodeRow, stampOf } from '../store/row.ts';
import { ScanStops } from '../store/scan-stops.ts';

const THREE = topologyOf(['a', 'b', 'c']);
const namesOf = ({ keys }: Pick<Changed, 'keys'>) => keys.map(({ key }) => latin1(key, 2));

/** Node A of a cluster, with the test as its coordinator. */
class Watched {
  readonly net = new Net();
  private topology: Topology;
  private readonly options: PodOptions;
  private ids = 0;

  constructor(options: PodOptions = {}, topology = THREE) {
    this.topology = topology;
    this.options = options;
    for (const { name } of topology.members) {
      const store = storeWith(name, topology, name === 'a' ? options.store : undefined);
      this.net.start(name, { ...options, store });
    }
    this.net.run(3000);
  }

  get a() {
    return this.net.pod('a');
  }

  restart(store = this.a.store) {
    this.net.start('a', { ...this.options, store });
    this.net.run(3000);
  }

  /** Overwrites a key, and returns the notices that the write's own step has sent. */
  write(name: string, more: Partial<Copy> = {}, pod = this.a) {
    const key = keyOf(name);
    const message = lead(this.net, copyOf(++this.ids, more), {
      key,
      context: contextOf(stored(pod, key), new Set()),
    });
    return this.net.fromCoordinator(pod, message).filter((reply) => reply.kind === 'changed');
  }

  request(fields: Partial<Changes>): Message {
    const defaults = { key: keyOf(''), isPrefix: true, since: undefined, scan: undefined, mayHold: false };
    return { kind: 'changes', id: ++this.ids, ...defaults, ...fields };
  }

  send(fields: Partial<Changes>) {
    return this.net.fromCoordinator(this.a, this.request(fields));
  }

  /** Sends a request, and returns a function that waits for its reply. */
  begin(fields: Partial<Changes>) {
    this.send(fields);
    const [id, sent] = [this.ids, this.net.sent];
    const from = Math.max(0, sent.length - 1);
    const find = () =>
      sent.slice(from).find(({ message }) => message.kind === 'changed' && message.id === id)?.message;
    return (maxMs = 0) => {
      this.net.runUntil(() => find() !== undefined, maxMs);
      return must(find(), 'a reply') as Changed;
    };
  }

  ask(fields: Partial<Changes> = {}) {
    return this.begin(fields)(100);
  }

  /** Asks until the node has no more to report. */
  follow(since: ChangePosition, betweenPages = () => {}) {
    const names: string[] = [];
    for (let reply = this.ask({ since }); ; reply = this.ask({ since: reply.position, scan: reply.scan })) {
      names.push(...namesOf(reply));
      if (reply.status !== 'more') return { names, status: reply.status, position: reply.position };
      betweenPages();
    }
  }

  adopt(changes: Partial<Topology>) {
    this.topology = { ...this.topology, ...changes, epoch: this.topology.epoch + 1 };
    const message = { kind: 'topologyResponse', document: encodeTopology(this.topology) } as const;
    for (const pod of this.net.pods.values()) this.net.fromCoordinator(pod, message);
  }

  /** Takes the nodes through the two epochs of a reap round, and lets them prune. */
  reap() {
    this.adopt({ reaping: { by: 'a', boot: this.a.boot } });
    for (const { store, name } of this.net.pods.values())
      new RoundRecord(store, name).save(this.topology.epoch);
    const epochs = this.topology.owners.map(() => this.topology.epoch);
    this.adopt({ reaping: undefined, reaped: { atMs: 1, expiredMs: 1_700_000_000_000, epochs } });
    this.net.run(1500);
  }
}

/** Without anti-entropy, so that only A has the rows. */
const NO_REPAIR = { repair: { ...REPAIR, everyMs: 1e9 } };

// @rule 34
describe('a watch that keeps up', () => {
  it('a node reports each key of the prefix once, with the digest that a read returns', () => {
    const w = new Watched();
    w.write('user/before');
    const { position, keys } = w.ask();
    expect(keys).toEqual([]);
    for (const name of ['user/1', 'other', 'user/1']) w.write(name);
    const reply = w.ask({ key: keyOf('user/'), since: position });
    const [{ digest } = { digest: '' }] = w.net
      .fromCoordinator(w.a, read(w.net, { key: keyOf('user/1') }))
      .filter((each) => each.kind === 'readReply');
    expect(reply).toMatchObject({ status: 'current', keys: [{ key: keyOf('user/1'), digest }] });
    expect(w.ask({ since: reply.position })).toMatchObject({ status: 'current', keys: [] });
  });

  it('a write answers, in its own step, exactly the held requests whose range has its key', () => {
    const w = new Watched();
    const since = w.ask().position;
    const hold = (name: string, isPrefix: boolean, id: number) =>
      expect(w.send({ id, key: keyOf(name), isPrefix, since, mayHold: true })).toEqual([]);
    hold('ab', false, 101);
    hold('ab', false, 102);
    hold('ab', true, 103);
    hold('', true, 104);
    hold('a', false, 105);
    hold('abc', true, 106);
    hold('ac', true, 107);
    const notices = w.write('ab');
    expect(notices.map((notice) => [notice.id, notice.status, namesOf(notice)])).toEqual(
      [101, 102, 103, 104].map((id) => [id, 'current', ['ab']]),
    );
    expect(w.write('ab')).toEqual([]);
    expect(w.write('ac/1').map(({ id }) => id)).toEqual([107]);
  });

  it('a held request survives an epoch, and ends in time with a position beyond the writes of other keys', () => {
    const w = new Watched();
    const reply = w.begin({ key: keyOf('quiet'), since: w.ask().position, mayHold: true });
    w.write('other');
    w.adopt({});
    expect(() => reply(HOLD_MS - 1001)).toThrow('a reply');
    expect(reply(1001)).toMatchObject({ status: 'current', keys: [], position: w.ask().position });
  });

  it('a row that anti-entropy brings is reported', () => {
    const w = new Watched({ repair: REPAIR });
    const { position } = w.ask();
    w.write('repaired', {}, w.net.pod('b'));
    w.net.runUntil(() => w.a.store.count('rows') === 1, 60_000);
    expect(w.follow(position).names).toEqual(['repaired']);
  });

  it('more keys than fit a reply come in several', () => {
    const w = new Watched();
    const { position } = w.ask();
    const names = Array.from({ length: 300 }, (_, i) => `key ${i}`);
    for (const name of names) w.write(name);
    expect(w.follow(position).names).toEqual(names);
  });

  it('a node refuses a request beyond the limit of held ones, or from another epoch', () => {
    const w = new Watched();
    const since = w.ask().position;
    const message = w.request({ since, mayHold: true });
    const from = { ...w.a.header, role: 'coordinator' as const };
    for (let i = 0; i < HELD_MAX; i++) w.net.handle(w.a, { kind: 'message', from, message });
    expect(refusals(w.send({ since, mayHold: true }))).toEqual(['busy']);
    expect(refusals(w.net.fromCoordinator(w.a, message, { epoch: 0 }))).toEqual(['wrong_epoch']);
  });
});

// @rule 35
describe('a watch that resumes', () => {
  it('after restarts, a scan finds the keys written since the position, for a prefix and for one key', () => {
    const w = new Watched();
    w.write('old');
    const since = w.ask().position;
    w.write('first life');
    w.restart();
    w.write('second life');
    w.restart();
    expect(w.follow(since)).toMatchObject({ names: ['first life', 'second life'], status: 'current' });
    expect(namesOf(w.ask({ since, key: keyOf('first life'), isPrefix: false }))).toEqual(['first life']);
    expect(namesOf(w.ask({ since, key: keyOf('old'), isPrefix: false }))).toEqual([]);
  });

  it('a scan goes on beyond the deleted keys at which the store makes it pause', () => {
    const w = new Watched();
    const since = w.ask().position;
    for (const name of ['a', 'c', 'x']) w.write(name);
    w.restart();
    const stops = new ScanStops(undefined, 1);
    for (const name of ['b', 'c', 'd', 'e']) stops.onDelete('keys', locate(keyOf(name)), 1);
    w.a.store.stopInKeys = (from, end, reverse) => stops.inKeys(from, end, reverse);
    let pauses = 0;
    expect(w.follow(since, () => void pauses++)).toMatchObject({ names: ['a', 'c', 'x'], status: 'current' });
    expect(pauses).toBeGreaterThanOrEqual(4);
  });

  it('a position from a boot that wrote nothing is valid after the next restart', () => {
    const w = new Watched();
    w.write('old');
    w.restart();
    const since = w.ask().position;
    w.restart();
    w.write('new');
    expect(w.follow(since)).toMatchObject({ names: ['new'], status: 'current' });
  });

  it('a key that is written after the scan has passed it is still reported', () => {
    const w = new Watched();
    const since = w.ask().position;
    for (let i = 0; i < 300; i++) w.write(`key ${i}`);
    w.restart();
    let pages = 0;
    const { names } = w.follow(since, () => void (pages++ === 0 && w.write('a late key')));
    expect(names).toHaveLength(301);
    expect(names.at(-1)).toBe('a late key');
  });

  it('rows without a stamp are reported only from the origin, and only those of owned vnodes', () => {
    const five = topologyOf(['a', 'b', 'c', 'd', 'e']);
    const w = new Watched({}, five);
    const since = w.ask().position;
    w.restart();
    const foreign = keyOfOthers(ring(five), 'a');
    fill(w.a.store, keysOf(20));
    expect(w.follow(since).names).toEqual([]);
    const { names } = w.follow(ORIGIN);
    expect(names.length).toBeGreaterThan(5);
    expect(names).not.toContain(latin1(foreign, 2));
  });

  it('a scan reports a corrupt row, whose stamp is unknown', () => {
    const w = new Watched();
    w.write('key');
    const since = w.ask().position;
    w.write('other');
    w.restart();
    damage(w.a, 'rows', locate(keyOf('key')));
    expect(w.ask({ since, key: keyOf('k') }).keys).toEqual([{ key: keyOf('key'), digest: NO_DIGEST }]);
  });

  it('a position from a discarded past of the disk, or from the future, is outdated', () => {
    const [w, twin] = [new Watched(), new Watched()];
    twin.restart();
    const own = w.ask().position;
    const other = twin.ask().position;
    expect(other.stamp).toBe(own.stamp);
    expect(w.ask({ since: other })).toMatchObject({ status: 'lost', position: own });
    expect(w.ask({ since: { ...own, stamp: own.stamp + 1 } }).status).toBe('lost');
  });
});

// @rule 36
describe('reap rounds', () => {
  it('pruning history causes no notice, and hides no earlier write from a scan', () => {
    const w = new Watched(NO_REPAIR);
    const before = w.ask().position;
    w.write('key');
    w.restart();
    w.write('key');
    const since = w.ask().position;
    w.reap();
    expect(stored(w.a, keyOf('key')).pruned).toBeDefined();
    expect(w.follow(since)).toMatchObject({ names: [], status: 'current' });
    expect(w.follow(before).names).toEqual(['key']);
  });

  it('a value that a round finds expired is reported', () => {
    const w = new Watched(NO_REPAIR);
    w.net.fromCoordinator(w.a, lead(w.net, copyOf(1), { key: keyOf('brief'), ttlSeconds: 1 }));
    const since = w.ask().position;
    w.reap();
    expect(w.follow(since).names).toEqual(['brief']);
  });

  it('removing an expired atomic value is reported, and resets only a watch that is away', () => {
    const w = new Watched(NO_REPAIR);
    const range = { key: fullKey(Uint8Array.of(98, 0), Uint8Array.of(107)), isPrefix: false };
    fill(w.a.store, [range.key], stateOfOnly([atomicSibling(liveValue('lease', 2_000))]));
    w.restart();
    const since = w.ask().position;
    for (let round = 0; round < 2; round++) w.reap();
    expect(w.ask({ ...range, since }).keys).toEqual([{ key: range.key, digest: NO_DIGEST }]);
    w.restart();
    expect(w.ask({ ...range, since }).status).toBe('reaped');
  });

  it('removing a deleted row outdates only the positions before the delete that the journal does not reach', () => {
    const w = new Watched(NO_REPAIR);
    w.write('key');
    const before = w.ask().position;
    w.write('key', { deleted: true, body: new Uint8Array(0) });
    const after = w.ask().position;
    for (let round = 0; round < 3; round++) w.reap();
    expect(w.a.store.count('rows')).toBe(0);
    expect(w.follow(before)).toMatchObject({ names: ['key'], status: 'current' });
    // The journal goes a minute after the last request.
    w.net.run(62_000);
    expect(w.follow(before).status).toBe('reaped');
    w.restart();
    expect(w.follow(before).status).toBe('reaped');
    expect(w.follow(ORIGIN).status).toBe('reaped');
    expect(w.follow(after)).toMatchObject({ names: [], status: 'current' });
  });
});

// @rule 36
describe('changes that leave no stamp', () => {
  it('a corrupt row that no other owner has outdates all positions', () => {
    const w = new Watched(NO_REPAIR);
    w.write('only here');
    const since = w.ask().position;
    damage(w.a, 'rows', locate(keyOf('only here')));
    w.net.runUntil(() => w.net.events('a').includes('row_lost'), 300_000);
    expect(w.follow(since).status).toBe('lost');
  });

  it('a row that vanishes outdates the position of a held request', () => {
    const w = new Watched(NO_REPAIR);
    w.write('only here');
    w.a.store.delete('rows', locate(keyOf('only here')));
    let reply = w.ask();
    while (!w.net.events('a').includes('rows_vanished') && w.net.nowMs < 200_000)
      reply = w.begin({ since: reply.position, mayHold: true })(HOLD_MS);
    expect(reply.status).toBe('lost');
    expect(w.follow(reply.position).status).toBe('current');
  });

  it('a truncated WAL outdates all positions, even if nobody asks before the node has recovered', () => {
    const store = new MemoryStore(diskOf('a'));
    const w = new Watched({ ...NO_REPAIR, store });
    const since = w.ask().position;
    store.mayHaveLostCommits = true;
    w.restart();
    w.net.runUntil(() => !store.mayHaveLostCommits, 200_000);
    expect(store.mayHaveLostCommits).toBe(false);
    w.restart();
    expect(w.follow(since).status).toBe('lost');
  });

  it('becoming the owner of a vnode outdates all positions, and sends held requests to the new epoch', () => {
    const five = topologyOf(['a', 'b', 'c', 'd', 'e']);
    const w = new Watched({}, five);
    const since = w.ask().position;
    w.send({ since, mayHold: true });
    w.adopt({ owners: five.owners.map(() => [0, 1, 2]) });
    expect(refusals(w.net.messages('refused'))).toEqual(['wrong_epoch']);
    expect(w.follow(since).status).toBe('lost');
  });

  it('a full disk serves positions, unless it would have to record its first', () => {
    const store = new MemoryStore(diskOf('a'));
    const w = new Watched({ store });
    store.readOnly = true;
    expect(refusals(w.send({}))).toEqual(['read_only']);
    store.readOnly = false;
    const since = w.ask().position;
    w.write('key');
    store.readOnly = true;
    w.restart();
    expect(w.follow(since)).toMatchObject({ names: ['key'], status: 'current' });
  });
});

describe('on SQLite files', () => {
  const root = temporaryFolder();
  let files = 0;

  function onFile() {
    const path = join(root, String(files++));
    const open = () =>
      new SqliteStore({ path, cacheKiB: 1024, newDisk: () => Buffer.from(diskOf('a'), 'hex') });
    const w = new Watched({ ...NO_REPAIR, store: open() });
    const stop = (isClean: boolean) => {
      if (isClean) w.net.handle(w.a, { kind: 'stop' });
      w.a.store.close();
    };
    w.write('old');
    return { w, open, stop, since: w.ask().position };
  }

  it.each([true, false])('positions outlast a stop (clean: %s)', (isClean) => {
    const { w, open, stop, since } = onFile();
    w.write('new');
    stop(isClean);
    w.restart(open());
    expect(w.follow(since)).toMatchObject({ names: ['new'], status: 'current' });
    stop(false);
  });

  it.each([true, false])(
    'a write by an earlier release outdates all positions (clean stop: %s)',
    (isClean) => {
      const { w, open, stop, since } = onFile();
      stop(isClean);
      // The releases of formats 5 and 6 write a row like this, and erase saved trees only if there are any.
      const earlier = open();
      putRow(earlier, keyOf('unstamped'), stateWith(1));
      if (earlier.readDerived('trees')?.length) earlier.writeMeta('trees', new Uint8Array(0));
      earlier.commit();
      earlier.close();
      // A boot that neither writes nor is asked must not hide what happened.
      w.restart(open());
      stop(true);
      w.restart(open());
      const { status, position } = w.ask({ since });
      expect(status).toBe('lost');
      stop(true);
      w.restart(open());
      expect(w.follow(since).status).toBe('lost');
      expect(w.follow(position).status).toBe('current');
      stop(false);
    },
  );

  it('a rolled-back commit takes its life with it, and later stamps exceed every position given', () => {
    const { w, stop, since } = onFile();
    w.restart();
    const given = w.ask().position;
    const { store, node, header, boot } = w.a;
    const from = { ...header, role: 'coordinator' as const, toBoot: boot };
    const message = lead(w.net, copyOf(200), { key: keyOf('undone') });
    store.begin();
    node.handle({ kind: 'message', from, message }, { monoMs: w.net.nowMs, wallMs: 0 });
    expect(store.count('rows')).toBe(2);
    store.rollback();
    w.restart();
    w.write('kept');
    for (const position of [since, given]) expect(w.follow(position).names).toEqual(['kept']);
    stop(false);
  });
});

it('a restore drops the stamps, which belong to the disk that was backed up', () => {
  const w = new Watched();
  w.write('key');
  const restored = new MemoryStore();
  for (const { encoded } of piecesOf(w.a.store)) putPiece(restored, DIGEST_KEY, decodePiece(encoded));
  const stamps = [w.a.store, restored].map((store) => {
    const entry = store.get('rows', locate(keyOf('key')));
    return entry.kind === 'found' && stampOf(decodeRow(entry.value));
  });
  expect(stamps).toEqual([w.ask().position.stamp, 0]);
});
