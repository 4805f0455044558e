import { until, untilSucceeds } from '@circlet/cluster/testing/until.ts';
import cassandra, { type Client, type ClientOptions, type QueryOptions } from 'cassandra-driver';
import { fillInBatches, nameOf } from '../runner/filled-store.ts';
import { ADDRESSES, CassandraNodes } from './cassandra-nodes.ts';
import { Processes } from './processes.ts';
import { type AtomicTarget, IMPATIENT_MS, type Target } from './target.ts';

const { all, any, quorum, serial } = cassandra.types.consistencies;
const SCHEMA = [
  "CREATE KEYSPACE bench WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 3}",
  'CREATE TABLE bench.plain (key text PRIMARY KEY, value blob)',
  'CREATE TABLE bench.atomic (key text PRIMARY KEY, version int, value blob)',
];
/** The driver retries a statement on another node only if it is marked as idempotent. */
const PLAIN: QueryOptions = { prepare: true, consistency: quorum, isIdempotent: true };
/** With Paxos v2 and `paxos_state_purging: repaired`, a transaction is durable without waiting for its commit. */
const CONDITIONAL: QueryOptions = { prepare: true, consistency: any, serialConsistency: serial };
const INSERT = 'INSERT INTO bench.plain (key, value) VALUES (?, ?)';
const READY_WITHIN_MS = 120_000;

/** Starts three Cassandra nodes, and connects with Apache's driver: prepared statements, routed by token. */
export async function startCassandra(settings: object): Promise<Target & AsyncDisposable> {
  await using stack = new AsyncDisposableStack();
  const processes = stack.use(new Processes());
  const nodes = await CassandraNodes.start(processes, settings);
  const drivers: Client[] = [];
  stack.defer(async () => void (await Promise.all(drivers.map((each) => each.shutdown()))));
  const connect = (options: ClientOptions = {}) => {
    const driver = new cassandra.Client({
      contactPoints: [...ADDRESSES],
      protocolOptions: { port: nodes.clientPort },
      localDataCenter: 'datacenter1',
      ...options,
    });
    drivers.push(driver);
    return driver;
  };
  const untilAllUp = () =>
    until(
      'the drivers use all Cassandra nodes',
      async () => {
        await Promise.all(drivers.map((each) => each.connect()));
        return drivers.every(
          ({ hosts }) => hosts.values().filter((host) => host.isUp()).length === ADDRESSES.length,
        );
      },
      READY_WITHIN_MS,
    );
  const driver = connect();
  await untilAllUp();
  for (const statement of SCHEMA) await driver.execute(statement, [], { readTimeout: READY_WITHIN_MS });

  const put = putWith(driver);
  let faults = 0;
  const running = stack.move();
  return {
    name: 'cassandra',
    get servers() {
      return { cassandra: processes.pids };
    },
    compilerCpuUs: () => nodes.compilerCpuUs(),
    // Waiting for all replicas leaves no hints to replay during the measurement.
    fill: (keys, value) =>
      fillInBatches(keys, (_client, names) =>
        driver.batch(
          names.map((name) => ({ query: INSERT, params: [name, value] })),
          { ...PLAIN, consistency: all, logged: false },
        ),
      ),
    put: (_client, key, value) => put(key, value),
    get: (_client, key) => getKey(driver, 'plain', key, PLAIN),
    atomic: atomicTargetOf(driver),
    async wipeNode() {
      const [, , node] = ADDRESSES;
      await processes.kill(node);
      processes.remove(node);
      return async (onTransfer) => {
        await Promise.all([
          nodes.start(node, { isReplacement: true }),
          processes.untilLogged(node, /Executing streaming plan for Bootstrap/).then(onTransfer),
        ]);
        await processes.untilLogged(node, /Bootstrap completed/);
      };
    },
    writers() {
      const { ConstantSpeculativeExecutionPolicy } = cassandra.policies.speculativeExecution;
      const speculativeExecution = new ConstantSpeculativeExecutionPolicy(IMPATIENT_MS, 2);
      return { default: put, impatient: putWith(connect({ policies: { speculativeExecution } })) };
    },
    // The driver uses all nodes alike, so a round needs only one.
    victims: [
      {
        kind: 'node',
        async choose() {
          const address = ADDRESSES[faults++ % ADDRESSES.length] as (typeof ADDRESSES)[number];
          return {
            pid: processes.pid(address),
            kill: () => processes.kill(address),
            restart: () => nodes.start(address),
          };
        },
      },
    ],
    async untilHealthy() {
      await untilAllUp();
      const write = "INSERT INTO bench.plain (key) VALUES ('ready')";
      for (const host of driver.hosts.values())
        await untilSucceeds(
          'each Cassandra node reaches the others',
          () => driver.execute(write, [], { host, consistency: all }),
          READY_WITHIN_MS,
        );
    },
    [Symbol.asyncDispose]: () => running.disposeAsync(),
  };
}

async function getKey(driver: Client, table: string, key: number, options: QueryOptions): Promise<void> {
  const query = `SELECT value FROM bench.${table} WHERE key = ?`;
  if ((await driver.execute(query, [nameOf(key)], options)).rowLength === 0)
    throw new Error('Cassandra lacks the key');
}

/** It has no `increment`: Cassandra's counters are not linearizable, and return no value. */
function atomicTargetOf(driver: Client): AtomicTarget {
  const versions = new Map<number, number>();
  return {
    async compareAndSet(_client, key, value) {
      const version = versions.get(key) ?? 0;
      const result = await (version === 0
        ? driver.execute(
            'INSERT INTO bench.atomic (key, version, value) VALUES (?, 1, ?) IF NOT EXISTS',
            [nameOf(key), value],
            CONDITIONAL,
          )
        : driver.execute(
            'UPDATE bench.atomic SET version = ?, value = ? WHERE key = ? IF version = ?',
            [version + 1, value, nameOf(key), version],
            CONDITIONAL,
          ));
      if (!result.wasApplied()) throw new Error('the comparison failed');
      versions.set(key, version + 1);
    },
    get: (_client, key) => getKey(driver, 'atomic', key, { prepare: true, consistency: serial }),
  };
}

function putWith(through: Client) {
  return async (key: number, value: Buffer) => {
    await through.execute(INSERT, [nameOf(key), value], PLAIN);
  };
}
