// Several clusters share one backup location for months: production, a cluster with other secrets, drills, and the
// successors of disasters. Their jobs start in the same second, nodes crash between any two requests, and the store fails
// requests, locks files and refuses old ones. The barrier, the backups and the choices of `restore` are the real code.

// oxlint-disable vitest/no-standalone-expect -- the checks are methods of the model, which only the test runs

import { assert, must } from '@circlet/shared/assert.ts';
import { Prng } from '@circlet/shared/prng.ts';
import { restoredDiskId } from '@circlet/shared/ring/founding.ts';
import { furtherSeeds } from '@circlet/shared/testing/cases.ts';
import { expect, it, onTestFinished, vi } from 'vitest';
import { ModelCluster, NODES } from '../../testing/backup-model/cluster.ts';
import { ModelLocation, type Written } from '../../testing/backup-model/location.ts';
import { DIGEST_KEY } from '../../testing/one-key.ts';
import { hasForeignRows } from '../core/backup/foreign-rows.ts';
import { putPiece } from '../core/backup/pieces.ts';
import { MemoryStore } from '../core/store/memory-store.ts';
import { type NodeBackup, readBackups } from './read-backup.ts';
import { planRestore, type RestoreRequest } from './restore-plan.ts';

const DAY_MS = 86_400_000;
const DAYS = 75;
/** Together, these reach every situation that the test lists. */
const PINNED_SEEDS = [1, 2, 3, 4, 5, 6, 7, 8];

type Parts = readonly Written[];
const groupOf = (parts: Parts) => must(parts[0]?.manifest.partOf, 'a cluster backup');
const isComplete = (parts: Parts) => parts.length === NODES.length;
const begunOf = (parts: Parts) => Math.min(...parts.map(({ manifest }) => Date.parse(manifest.begun)));
const pathOf = (parts: Parts) => `/${groupOf(parts).name}.${parts[0]?.generation?.slice(0, 8)}`;

class Months {
  readonly random: () => number;
  readonly location: ModelLocation;
  readonly reached: Set<string>;
  production: ModelCluster;
  others: ModelCluster[] = [];
  crashRate = 0;

  constructor(seed: number, reached: Set<string>) {
    this.random = new Prng(seed).next;
    this.reached = reached;
    this.location = new ModelLocation(this.random);
    this.production = this.newCluster('shop');
    if (seed % 2 === 0) this.others.push(this.newCluster('staging'));
  }

  get living() {
    return [this.production, ...this.others];
  }

  chance = (probability: number) => this.random() < probability;
  pick = <T>(items: readonly T[]) => must(items[Math.floor(this.random() * items.length)], 'an item');
  finishedOf = ({ generation }: ModelCluster) =>
    this.location.finished.filter(([part]) => part?.generation === generation);
  exists = (parts: Parts) => parts.every((part) => this.location.has(part));
  isReadable = (parts: Parts) =>
    parts.every(({ folder }) => !this.location.unreadable.has(`${folder}/backup.json`));
  makerOf = ({ folder }: NodeBackup) => this.location.files.get(`${folder}/rows`)?.generation;

  newCluster(clusterMark: string) {
    const newId = () =>
      Array.from({ length: 32 }, () => Math.floor(16 * this.random()).toString(16)).join('');
    const [keep, everyMs] = [this.pick([1, 2, 3]), this.pick([0, 0, DAY_MS])];
    return new ModelCluster({ location: this.location, newId, clusterMark, keep, everyMs });
  }

  async run() {
    const { location } = this;
    for (let day = 0; day < DAYS; day++) {
      location.isOfEarlierRelease = day < 10;
      if (this.chance(0.08)) location.lockMs = this.pick([0, 0, 3 * DAY_MS, Number.POSITIVE_INFINITY]);
      if (this.chance(0.15)) location.unreadable.clear();
      for (const cluster of this.living) {
        for (const name of NODES) if (this.chance(0.5)) cluster.start(name);
        if (this.chance(0.15)) cluster.crash(this.pick(NODES));
      }
      await (this.chance(0.35) ? this.badNight() : this.calmNight());
      await this.workday();
    }
    await this.checkNothingPilesUp();
  }

  async settle() {
    while (await this.location.step())
      if (this.chance(this.crashRate)) this.pick(this.living).crash(this.pick(NODES));
    for (const cluster of this.living) this.checkGoodBackupsStay(cluster);
  }

  async pass(seconds: number) {
    for (let i = 0; i < seconds; i++) {
      await this.settle();
      vi.advanceTimersByTime(1_000);
      for (const cluster of this.living) cluster.tick();
    }
    await this.settle();
  }

  /** Runs requests until `work` has ended. */
  async finish<T>(work: Promise<T>) {
    return (await Promise.all([work, this.settle()]))[0];
  }

  async badNight() {
    const { location } = this;
    vi.advanceTimersByTime(DAY_MS);
    [location.failureRate, this.crashRate] = [this.pick([0, 0.02, 0.15]), this.pick([0, 0.003, 0.02])];
    const processes = this.living.flatMap(({ running }) => [...running.values()]);
    for (let attempt = 0; attempt < 3; attempt++) {
      for (const each of processes) each.isStalled = this.chance(each.isStalled ? 0.6 : 0.15);
      for (const cluster of this.living) cluster.request(this.chance(0.8) ? NODES : [this.pick(NODES)]);
      await this.pass(4);
    }
    for (const each of processes) each.isStalled = false;
    await this.settle();
    [location.failureRate, this.crashRate] = [0, 0];
    await this.pass(6);
  }

  /** Locks, unreadable backups, other clusters and one node that is down must not keep a cluster from its backup. */
  async calmNight() {
    await this.pass(6);
    vi.advanceTimersByTime(DAY_MS);
    const startMs = Date.now();
    for (const cluster of this.living)
      if (cluster.options.everyMs === 0) cluster.request();
      else cluster.tick();
    await this.pass(8);
    for (const cluster of this.living.filter(({ running }) => running.size >= 2)) {
      const last = this.finishedOf(cluster).at(-1) ?? [];
      assert(
        last.length === cluster.running.size && begunOf(last) >= startMs,
        'all running nodes back up together',
      );
      this.reached.add(isComplete(last) ? 'complete' : 'degraded');
      if (this.location.lockMs > 0) this.reached.add('locked');
      await this.checkReports(cluster, last);
      await this.checkRestores(cluster, last);
    }
  }

  async workday() {
    const { location, production } = this;
    const usable = this.finishedOf(production).filter(
      (parts) => this.exists(parts) && this.isReadable(parts),
    );
    if (this.chance(0.3)) await this.loseDisk(production);
    if (usable.length === 0) return;
    const parts = this.pick(usable);
    const event = this.pick([
      'drill',
      'end of drill',
      'disaster',
      'unreadable',
      ...Array<string>(12).fill(''),
    ]);
    if (event === 'unreadable') location.unreadable.add(`${this.pick(parts).folder}/backup.json`);
    if (event === 'drill' && this.others.length < 2) this.others.push(this.newCluster('shop'));
    const lost = event === 'disaster' ? production : event === 'end of drill' ? this.others.pop() : undefined;
    for (const name of NODES) lost?.crash(name);
    if (event !== 'disaster') return;
    this.production = this.newCluster('shop');
    this.production.restoredFrom = pathOf(parts);
  }

  /** Plans a restore with only the right to read. */
  plan(cluster: ModelCluster, path: string, changed: Partial<RestoreRequest> = {}) {
    const reader = { generation: undefined, isDead: false, isStalled: false };
    return this.finish(
      planRestore({
        allowTorn: false,
        paths: [path],
        open: (root) => Promise.resolve(this.location.open(reader, root === '/' ? '' : `${root.slice(1)}/`)),
        ownLocation: undefined,
        name: 's0',
        clusterMark: cluster.options.clusterMark,
        founders: NODES,
        ifAny: false,
        newSecrets: false,
        mergeForeign: false,
        despiteBackup: '',
        ...changed,
      }).catch((error: unknown) => ({ kind: 'refused' as const, why: String(error) })),
    );
  }

  async loseDisk(cluster: ModelCluster) {
    const { location } = this;
    const name = this.pick(NODES);
    cluster.loseDisk(name);
    const plan = await this.plan(cluster, '/', { name, ifAny: true });
    const hasBackup = location.written.some(
      (each) =>
        each.generation === cluster.generation &&
        each.manifest.node === name &&
        this.exists([each]) &&
        this.isReadable([each]),
    );
    assert(plan.kind !== 'refused' || !hasBackup, 'nothing in the location keeps a node from starting');
    if (plan.kind !== 'node') return;
    const [backup] = plan.parts;
    const store = new MemoryStore(restoredDiskId(1, '0'.repeat(12)));
    store.begin();
    await this.finish(readBackups(plan.parts, (piece) => putPiece(store, DIGEST_KEY, piece)));
    store.commit();
    const isForeign = this.makerOf(backup) !== cluster.generation;
    this.reached.add(isForeign ? 'foreign rows' : 'own rows');
    expect(backup.manifest.clusterMark).toBe(cluster.options.clusterMark);
    expect(hasForeignRows(store, cluster.ring.topology.generation), 'the node drops its rows').toBe(
      isForeign,
    );
    assert(
      !(isForeign && hasBackup) || plan.isOnlyToRejoin,
      'no cluster is founded on a drill’s backup unasked',
    );
  }

  checkGoodBackupsStay(cluster: ModelCluster) {
    const all = this.finishedOf(cluster).toSorted((a, b) => begunOf(a) - begunOf(b));
    for (const parts of [...all.filter(isComplete).slice(-cluster.options.keep), ...all.slice(-1)])
      assert(this.exists(parts), `${pathOf(parts)} was deleted`);
  }

  async checkReports(cluster: ModelCluster, last: Parts) {
    const existing = this.finishedOf(cluster).filter((parts) => this.exists(parts) && this.isReadable(parts));
    const complete = existing.findLast(isComplete);
    for (const { backups, listed } of cluster.running.values()) {
      expect(backups.state.status).toBe('done');
      expect(backups.last?.completeMs).toEqual(complete ? begunOf(complete) : 0);
      backups.list({ role: 'coordinator', name: 'c' }, 1);
      await this.settle();
      const shown = must(listed.pop(), 'a response').backups;
      expect(shown.at(-1)).toMatchObject({ name: groupOf(last).name, isDegraded: !isComplete(last) });
      const names = this.finishedOf(cluster).map((parts) => groupOf(parts).name);
      expect(names).toEqual(expect.arrayContaining(shown.map(({ name }) => name)));
    }
  }

  async checkRestores(cluster: ModelCluster, last: Parts) {
    const { name } = groupOf(last);
    const expected = { kind: 'cluster', parts: last.map(() => ({ generation: cluster.generation })) };
    expect(await this.plan(cluster, pathOf(last), { clusterMark: 'new', newSecrets: true })).toMatchObject(
      expected,
    );
    const isShared =
      this.location.written.filter(({ manifest }) => manifest.partOf?.name === name).length > last.length;
    if (isShared) this.reached.add('shared name');
    const ambiguous = { why: expect.stringContaining('several incarnations') };
    expect(await this.plan(cluster, `/${name}`)).toMatchObject(isShared ? ambiguous : expected);
    if (cluster.restoredFrom === undefined) return;
    this.reached.add('setting left behind');
    expect((await this.plan(cluster, cluster.restoredFrom, { ifAny: true })).kind).toBe('skip');
  }

  async checkNothingPilesUp() {
    const { location } = this;
    location.lockMs = 0;
    location.unreadable.clear();
    for (const cluster of this.living) for (const name of NODES) cluster.start(name);
    for (let night = 0; night < 3; night++) await this.calmNight();
    for (const { generation, options } of this.living) {
      const own = location.written.filter((each) => each.generation === generation && location.has(each));
      const earlierDisks = new Set(own.map(({ manifest }) => manifest.disk)).size - NODES.length;
      const paths = [...location.files].flatMap(([path, file]) =>
        file.generation === generation ? path : [],
      );
      expect(own).toHaveLength(NODES.length * options.keep + earlierDisks);
      expect(paths.filter((path) => /\.(part|plain)$/.test(path))).toEqual([]);
      expect(paths.filter((path) => path.endsWith('/rows'))).toHaveLength(own.length);
    }
  }
}

// @rule 40
it('clusters that share a backup location for months keep, list and restore only their own backups', {
  timeout: 900_000,
}, async () => {
  onTestFinished(() => void vi.useRealTimers());
  const reached = new Set<string>();
  for (const seed of [...PINNED_SEEDS, ...furtherSeeds(4)]) {
    vi.useFakeTimers({ toFake: ['Date', 'performance', 'setTimeout'], now: Date.UTC(2027, 0) });
    await new Months(seed, reached).run().catch((cause: unknown) => {
      throw new Error(`seed ${seed} failed at ${new Date().toISOString()}`, { cause });
    });
    vi.useRealTimers();
  }
  expect(reached).toEqual(
    new Set([
      'complete',
      'degraded',
      'locked',
      'shared name',
      'own rows',
      'foreign rows',
      'setting left behind',
    ]),
  );
});
