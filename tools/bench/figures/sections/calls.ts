import { randomBytes, randomInt } from 'node:crypto';
import { connect } from '@circlet/client/index.ts';
import { must } from '@circlet/shared/assert.ts';
import { markdownTable } from '../../../docs/markdown-table.ts';
import { circletTarget } from '../../peers/circlet.ts';
import { startEtcd } from '../../peers/etcd.ts';
import { measureWithCompaction } from '../../peers/main.ts';
import type { Target } from '../../peers/target.ts';
import { untilSteady } from '../../peers/warm-up.ts';
import { BenchCluster } from '../../runner/cluster.ts';
import { nameOf } from '../../runner/filled-store.ts';
import { inTurn, runRounds, Samples } from '../../runner/rounds.ts';
import { medianOf, ratioOf, rounded } from '../cells.ts';
import type { Section } from '../section.ts';

const CALLERS = 64;
const KEYS_PER_CALLER = 20;
const ROUNDS = 5;
const VALUE = randomBytes(256);
/** The title of each call, and how many a saturated phase makes. */
const CALLS = {
  set: ['`set`', 6_000],
  increment: ['`increment`', 6_000],
  update: ['`update`', 3_000],
  transact: ['`transact` of three keys', 1_000],
} as const;
const LONE_CALLS = 200;

type Name = keyof typeof CALLS;
/** Each call uses the key with this number, or three that belong to it. */
type Calls = Readonly<Record<Name, (caller: number, key: number) => Promise<unknown>>>;
type Store = readonly [Target, Calls];

const NAMES = Object.keys(CALLS) as readonly Name[];
const accountsOf = (key: number) => ['a', 'b', 'c'].map((letter) => `${letter}${nameOf(key)}`);

/** The calls on atomic keys that the README recommends, through the JavaScript client. */
export const calls: Section = {
  name: 'calls',

  async measure() {
    const cluster = await BenchCluster.start(CALLERS);
    await using circlet = await circletTarget('circlet', cluster);
    await using etcd = await startEtcd();
    const stores: readonly Store[] = [
      [circlet, clientCallsOf(cluster)],
      [etcd, etcdCallsOf(etcd)],
    ];
    await untilSteady(circlet, () => playRound(stores, new Samples()));
    return await runRounds(ROUNDS, (samples, round) => playRound(inTurn(round, stores), samples));
  },

  tables: (samples) => ({
    calls: markdownTable(
      ['On atomic keys', 'CPU, ms', 'etcd', 'To etcd', "One caller's p50, ms", 'etcd'],
      NAMES.map((name) => [
        CALLS[name][0],
        rounded(medianOf(samples, `circlet ${name}`) / 1_000),
        rounded(medianOf(samples, `etcd ${name}`) / 1_000),
        ratioOf(samples, `circlet ${name}`, `etcd ${name}`),
        rounded(medianOf(samples, `circlet ${name}, p50`)),
        rounded(medianOf(samples, `etcd ${name}, p50`)),
      ]),
    ),
  }),
};

function clientCallsOf({ local }: BenchCluster): Calls {
  const circlet = connect({ url: local.urls });
  const values = circlet.atomic('values', { format: 'bytes' });
  const counters = circlet.atomic<number>('counters');
  const accounts = circlet.atomic<number>('accounts');
  return {
    set: (_, key) => values.set(nameOf(key), VALUE),
    increment: (_, key) => counters.increment(nameOf(key), 1),
    update: (_, key) => counters.update(nameOf(key), (count = 0) => count + 1),
    transact: (_, key) =>
      circlet.transact(async (tx) => {
        const add = async (name: string) => tx.set(accounts, name, ((await tx.get(accounts, name)) ?? 0) + 1);
        await Promise.all(accountsOf(key).map(add));
      }),
  };
}

function etcdCallsOf(etcd: Target): Calls {
  const transactions = must(etcd.atomic?.transactions, 'etcd has transactions');
  const update = (caller: number, key: number) => transactions.increment(caller, [`counter${nameOf(key)}`]);
  return {
    set: (caller, key) => etcd.put(caller, key, VALUE),
    increment: update,
    update,
    transact: (caller, key) => transactions.increment(caller, accountsOf(key)),
  };
}

async function playRound(stores: readonly Store[], samples: Samples): Promise<void> {
  for (const name of NAMES)
    for (const [target, { [name]: call }] of stores) {
      // Each caller has its own keys, so that no call must try again.
      const run = (caller: number) => call(caller, caller + CALLERS * randomInt(KEYS_PER_CALLER));
      const measure = (clients: number, operations: number) =>
        measureWithCompaction(target, name, { clients, operations, run });
      samples.add(`${target.name} ${name}`, (await measure(CALLERS, CALLS[name][1])).serverCpuUs);
      samples.add(`${target.name} ${name}, p50`, (await measure(1, LONE_CALLS)).p50Ms);
    }
}
