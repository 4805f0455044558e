import { randomBytes, randomInt } from 'node:crypto';
import { connect } from '@circlet/client/index.ts';
import { markdownTable } from '../../../docs/markdown-table.ts';
import { circletTarget } from '../../peers/circlet.ts';
import { startEtcd } from '../../peers/etcd.ts';
import { measureWithCompaction } from '../../peers/main.ts';
import type { Target } from '../../peers/target.ts';
import { untilSteady } from '../../peers/warm-up.ts';
import { BenchCluster } from '../../runner/cluster.ts';
import { nameOf } from '../../runner/filled-store.ts';
import { measureAll } from '../../runner/load.ts';
import { inTurn, runRounds, Samples } from '../../runner/rounds.ts';
import { medianOf, ratioOf, rounded } from '../cells.ts';
import type { Section } from '../section.ts';

const CALLERS = 64;
const KEYS_PER_CALLER = 100;
const ROUNDS = 5;
const LOADS = {
  saturated: { operations: 8_000 },
  '1,000 a second': { operations: 2_000, perSecond: 1_000 },
};
const CASES = (['put', 'get'] as const).flatMap((request) =>
  Object.entries(LOADS).map(([load, phase]) => ({ name: `${request}, ${load}`, request, phase })),
);
/** The title of each of Circlet's columns, by the name of its client. */
const COLUMNS = { http: 'Plain HTTP', client: 'JavaScript client', batched: 'With `autoBatch`' };

export const client: Section = {
  name: 'client',

  async measure() {
    const cluster = await BenchCluster.start(CALLERS);
    await using http = await circletTarget('http', cluster);
    await using etcd = await startEtcd();
    const throughClient = (name: string, autoBatch: boolean): Target => {
      const bucket = connect({ url: cluster.local.urls, autoBatch }).bucket(name, { format: 'bytes' });
      return {
        ...http,
        name,
        put: (_, key, value) => bucket.set(nameOf(key), value),
        get: (_, key) => bucket.get(nameOf(key)),
      };
    };
    const targets = [http, throughClient('client', false), throughClient('batched', true), etcd];
    for (const target of targets) {
      const run = (caller: number, key: number) => target.put(caller, key, randomBytes(256));
      await measureAll({ clients: CALLERS, operations: CALLERS * KEYS_PER_CALLER, run });
    }
    await untilSteady(http, () => playRound(targets, new Samples()));
    return await runRounds(ROUNDS, (samples, round) => playRound(inTurn(round, targets), samples));
  },

  tables: (samples) => ({
    client: markdownTable(
      ["The servers' CPU", 'etcd, ms', ...Object.values(COLUMNS)],
      CASES.map(({ name }) => [
        name.replace(/^./, (first) => first.toUpperCase()),
        rounded(medianOf(samples, `etcd ${name}`) / 1_000),
        ...Object.keys(COLUMNS).map((column) => ratioOf(samples, `${column} ${name}`, `etcd ${name}`)),
      ]),
    ),
  }),
};

async function playRound(targets: readonly Target[], samples: Samples): Promise<void> {
  for (const { name, request, phase } of CASES)
    for (const target of targets) {
      // Each caller has its own keys, so that no put adds a sibling.
      const run = (caller: number) => {
        const key = caller + CALLERS * randomInt(KEYS_PER_CALLER);
        return request === 'put' ? target.put(caller, key, randomBytes(256)) : target.get(caller, key);
      };
      const { serverCpuUs } = await measureWithCompaction(target, name, { ...phase, clients: CALLERS, run });
      samples.add(`${target.name} ${name}`, serverCpuUs);
    }
}
