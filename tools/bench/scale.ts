import { randomBytes, randomInt } from 'node:crypto';
import { must } from '@circlet/shared/assert.ts';
import { Command } from 'commander';
import { cappedNodes } from './overload/capped-cluster.ts';
import { BenchCluster } from './runner/cluster.ts';
import { writtenBytes } from './runner/cpu.ts';
import { nameOf } from './runner/filled-store.ts';
import { positive } from './runner/flags.ts';
import { measureAndPrint, type Phase } from './runner/load.ts';
import { print } from './runner/report.ts';
import { inTurn, runRounds, type Samples } from './runner/rounds.ts';

type Options = Record<'small' | 'large' | 'operations' | 'newKeys' | 'rounds', number> & {
  randomNames?: true;
};

const KINDS = ['get', 'put', 'new key'] as const;
const CLIENTS = 64;
const VALUE_BYTES = 256;

/**
 * Server CPU for a get, an update and a new key in a large store, as a ratio to a small one, and the bytes that the
 * three storage nodes write for each. The two clusters take turns in each round.
 */
export const preset = new Command('bench:scale')
  .option('--small <n>', 'keys of the small store', positive, 20_000)
  .option('--large <n>', 'keys of the large store', positive, 1_000_000)
  .option('--operations <n>', 'operations per phase', positive, 20_000)
  .option('--new-keys <n>', 'keys that are added to each store, over all rounds', positive, 50_000)
  .option('--rounds <n>', 'repetitions of the phases', positive, 3)
  .option('--random-names', 'give the new keys random names instead of ascending ones')
  .action(async (options: Options) => {
    const results = await measureScale(options);
    const summary = KINDS.flatMap((kind) =>
      ['CPU', 'bytes'].map((what) => {
        const [ofLarge, ofSmall] = [`large ${kind} ${what}`, `small ${kind} ${what}`];
        const medians = [ofLarge, ofSmall].map((name) => Math.round(results.median(name)));
        return `${kind}, ${what}, among ${options.large} keys to ${options.small}: ${results.ratio(ofLarge, ofSmall)}; ${medians.join(' to ')}`;
      }),
    );
    print(['', ...summary].join('\n'));
  });

async function measureScale(options: Options): Promise<Samples> {
  await using running = new AsyncDisposableStack();
  const start = async () =>
    running.use(
      await BenchCluster.start(CLIENTS, { envOfRole: { storage: cappedNodes(running), coordinator: {} } }),
    );
  const [small, large] = [await start(), await start()];
  const stores = [await fill(small, 'small', options), await fill(large, 'large', options)];
  return await runRounds(options.rounds, async (samples, round) => {
    for (const kind of KINDS) {
      for (const store of inTurn(round, stores)) {
        const { cpuUs, bytes } = await store[kind]();
        samples.add(`${store.size} ${kind} CPU`, cpuUs);
        samples.add(`${store.size} ${kind} bytes`, bytes);
      }
    }
  });
}

/** Fills the cluster's stores, and returns the phases on them. */
async function fill(cluster: BenchCluster, size: 'small' | 'large', options: Options) {
  const { operations, rounds, newKeys, randomNames, [size]: keys } = options;
  const phase = async (name: string, count: number, run: Phase['run']) => {
    const before = writtenBytes(cluster.servers.storage);
    const load = { clients: CLIENTS, operations: count, run };
    const { serverCpuUs } = await measureAndPrint(`${keys} keys, ${name}`, cluster.servers, load);
    return { cpuUs: serverCpuUs, bytes: (writtenBytes(cluster.servers.storage) - before) / count };
  };
  let added = 0;
  // It falls anywhere among the existing names.
  const randomName = () => nameOf(randomInt(keys)) + randomBytes(4).toString('hex');
  const put = (client: number, key: number | string) => cluster.put(client, key, randomBytes(VALUE_BYTES));
  print(`filling three stores with ${keys} keys of ${VALUE_BYTES} bytes`);
  await cluster.fill(keys, VALUE_BYTES);
  // The contexts for all rounds are read at once, so that a put does not find its row cached by that read.
  const keysToPut: number[] = [];
  await phase('contexts', operations * rounds, async (client) => {
    const key = randomInt(keys);
    keysToPut.push(key);
    if (!cluster.contexts.has(key))
      cluster.contexts.set(key, String((await cluster.get(client, key)).headers['circlet-context']));
  });
  return {
    size,
    get: () => phase('get', operations, (client) => cluster.get(client, randomInt(keys))),
    put: () =>
      phase('put', operations, (client) => put(client, must(keysToPut.pop(), 'every put was prepared'))),
    'new key': () =>
      phase('new key', Math.ceil(newKeys / rounds), (client) =>
        put(client, randomNames ? randomName() : keys + added++),
      ),
  };
}
