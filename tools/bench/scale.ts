import { randomBytes, randomInt } from 'node:crypto';
import { must } from '@circlet/shared/assert.ts';
import { Command } from 'commander';
import { BenchCluster } from './runner/cluster.ts';
import { writtenBytes } from './runner/cpu.ts';
import { positive } from './runner/flags.ts';
import { measureAndPrint, type Phase } from './runner/load.ts';
import { print } from './runner/report.ts';
import { inTurn, runRounds } from './runner/rounds.ts';

type Options = Record<'small' | 'large' | 'operations' | 'newKeys' | 'rounds', number> & {
  randomNames?: true;
};

const CLIENTS = 64;
const VALUE_BYTES = 256;

/**
 * Server CPU per put and get in a large store, as a ratio to a small one, and the bytes that the three storage
 * pods write for the put of a new key. The two clusters take turns in each round.
 */
export const preset = new Command('bench:scale')
  .option('--small <n>', 'keys of the small store', positive, 20_000)
  .option('--large <n>', 'keys of the large store', positive, 1_000_000)
  .option('--operations <n>', 'operations per phase', positive, 20_000)
  .option('--new-keys <n>', 'keys that are added to each store at the end', positive, 50_000)
  .option('--rounds <n>', 'repetitions of the phases', positive, 3)
  .option('--random-names', 'give the new keys random names instead of ascending ones')
  .action(async (options: Options) => {
    await using small = await BenchCluster.start(CLIENTS);
    await using large = await BenchCluster.start(CLIENTS);
    const stores = [await fill(small, 'small', options), await fill(large, 'large', options)];
    const cpu = await runRounds(options.rounds, async (samples, round) => {
      for (const kind of ['get', 'put'] as const)
        for (const store of inTurn(round, stores))
          samples.add(`${store.size} ${kind}`, (await store[kind]()).serverCpuUs);
    });
    const summary = ['put', 'get'].map(
      (kind) =>
        `${kind} among ${options.large} keys, to one among ${options.small}: ${cpu.ratio(`large ${kind}`, `small ${kind}`)}`,
    );
    for (const { size, addKeys } of stores) {
      const kilobytes = (await addKeys()) / 1000;
      summary.push(`new key among ${options[size]}: ${kilobytes.toFixed(1)} KB written by the three nodes`);
    }
    print(['', ...summary].join('\n'));
  });

/** Fills the cluster's stores, and returns the phases on them. */
async function fill(cluster: BenchCluster, size: 'small' | 'large', options: Options) {
  const { operations, rounds, newKeys, randomNames, [size]: keys } = options;
  const phase = (name: string, count: number, run: Phase['run']) =>
    measureAndPrint(`${keys} keys, ${name}`, cluster.servers, { clients: CLIENTS, operations: count, run });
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
    /** Returns the bytes written per new key. It stops the pods, so that the writes they defer count too. */
    addKeys: async () => {
      const { layout, supervisor } = cluster.local;
      const before = writtenBytes(cluster.servers.storage);
      await phase('new key', newKeys, (client, n) =>
        put(client, randomNames ? randomBytes(8).toString('hex') : keys + n),
      );
      const ownBefore = writtenBytes([process.pid]);
      await Promise.all(layout.storage.map(({ name }) => supervisor.stop(name)));
      return (writtenBytes([process.pid]) - ownBefore - before) / newKeys;
    },
  };
}
