import { spawnSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { freePorts } from '@circlet/cluster/free-ports.ts';
import { stringify } from 'yaml';
import { threadCpuUs } from '../runner/cpu.ts';
import { print } from '../runner/report.ts';
import type { Processes } from './processes.ts';

const VERSION = '5.0.9';
const JARS = join(import.meta.dirname, `../../../.tools/cassandra-${VERSION}`);
const TOKENS = 16;

/** All nodes of a cluster use the same ports, so each has an address of its own, which is also its name. */
export const ADDRESSES = ['127.0.0.1', '127.0.0.2', '127.0.0.3'] as const;

/** The two modes that sync the commit log before a write is acknowledged. */
export const COMMIT_LOGS = {
  batch: { commitlog_sync: 'batch' },
  group: { commitlog_sync: 'group', commitlog_sync_group_window: '2ms' },
} as const;
export type CommitLog = keyof typeof COMMIT_LOGS;

/** A JVM that is still cold misses the default timeouts when 64 clients saturate two cores. */
export const LONG_TIMEOUTS = {
  read_request_timeout: '10s',
  write_request_timeout: '10s',
  cas_contention_timeout: '10s',
};

/** Cassandra's defaults keep it compatible with version 4. These are its faster settings for a new cluster. */
const SETTINGS = {
  partitioner: 'org.apache.cassandra.dht.Murmur3Partitioner',
  endpoint_snitch: 'SimpleSnitch',
  num_tokens: TOKENS,
  storage_compatibility_mode: 'NONE',
  memtable: { configurations: { default: { class_name: 'TrieMemtable' } } },
  memtable_allocation_type: 'offheap_objects',
  sstable: { selected_format: 'bti' },
  default_compaction: { class_name: 'UnifiedCompactionStrategy', parameters: { scaling_parameters: 'T4' } },
  commitlog_disk_access_mode: 'auto',
  paxos_variant: 'v2',
  paxos_state_purging: 'repaired',
  internode_compression: 'none',
  // Only `fill` sends batches.
  batch_size_warn_threshold: '8MiB',
  batch_size_fail_threshold: '8MiB',
  unlogged_batch_across_partitions_warn_threshold: 1_000,
  // An idle Circlet does not limit a refill either.
  stream_throughput_outbound: '0MiB/s',
  entire_sstable_stream_throughput_outbound: '0MiB/s',
  // The native provider is not among the dependencies of cassandra-all.
  crypto_provider: [{ class_name: 'org.apache.cassandra.security.JREProvider' }],
};

const OPENED_PACKAGES = [
  ...['io', 'lang', 'lang.module', 'lang.ref', 'lang.reflect', 'math', 'net', 'nio', 'util']
    .concat('util.concurrent', 'util.concurrent.atomic')
    .map((name) => `java.base/java.${name}`),
  ...['loader', 'math', 'misc', 'module', 'ref', 'reflect', 'util'].map(
    (name) => `java.base/jdk.internal.${name}`,
  ),
  'java.base/sun.nio.ch',
  'java.management.rmi/com.sun.jmx.remote.internal.rmi',
  'java.rmi/sun.rmi.registry',
  'java.rmi/sun.rmi.server',
  'jdk.management/com.sun.management.internal',
];

/** The collector is set as in Cassandra's distribution. Assertions, which that turns on, stay off. */
const JVM_FLAGS = [
  '-Xms2g',
  '-Xmx2g',
  '-XX:+AlwaysPreTouch',
  '-XX:+UseG1GC',
  '-XX:+ParallelRefProcEnabled',
  '-XX:MaxTenuringThreshold=1',
  '-XX:G1HeapRegionSize=16m',
  '-XX:MaxGCPauseMillis=300',
  '-XX:InitiatingHeapOccupancyPercent=70',
  '-XX:+PerfDisableSharedMem',
  // A compiler thread that ended would take its CPU time out of `compilerCpuUs`.
  '-XX:-UseDynamicNumberOfCompilerThreads',
  ...OPENED_PACKAGES.map((name) => `--add-opens=${name}=ALL-UNNAMED`),
  '-Djava.net.preferIPv4Stack=true',
  '-Dio.netty.tryReflectionSetAccessible=true',
  '-Dcassandra-foreground=yes',
  // These shorten only the pauses in which a starting node waits for gossip, by default minutes in all.
  '-Dcassandra.ring_delay_ms=5000',
  '-Dcassandra.broadcast_interval_ms=5000',
  '-Dcassandra.skip_wait_for_gossip_to_settle=0',
];

/** Without a configuration, Logback logs at the level DEBUG, which would cost Cassandra CPU. */
const LOGBACK = `<configuration>
  <appender name="out" class="ch.qos.logback.core.ConsoleAppender">
    <encoder><pattern>%level %date %msg%n</pattern></encoder>
  </appender>
  <root level="INFO"><appender-ref ref="out"/></root>
</configuration>`;

/** Three Cassandra nodes on loopback addresses. */
export class CassandraNodes {
  readonly clientPort: number;
  private readonly peerPort: number;
  private readonly processes: Processes;
  private readonly settings: object;

  /** `settings` are added to each node's cassandra.yaml. */
  static async start(processes: Processes, settings: object): Promise<CassandraNodes> {
    run('java', ['-version'], 'Java 17 (Debian: openjdk-17-jre-headless)');
    if (!existsSync(JARS)) fetchJars();
    writeFileSync(join(processes.directory, 'logback.xml'), LOGBACK);
    const nodes = new CassandraNodes(processes, settings, await freePorts(2));
    await Promise.all(ADDRESSES.map((address) => nodes.start(address)));
    return nodes;
  }

  private constructor(
    processes: Processes,
    settings: object,
    [clientPort = 0, peerPort = 0]: readonly number[],
  ) {
    this.processes = processes;
    this.settings = settings;
    this.clientPort = clientPort;
    this.peerPort = peerPort;
  }

  /** Resolves when the node serves clients. A replacement first streams its data from the other nodes. */
  start(address: string, { isReplacement = false } = {}): Promise<void> {
    const { directory } = this.processes;
    // A seed never streams.
    const seeds = ADDRESSES.filter((each) => !isReplacement || each !== address);
    const file = join(directory, `${address}.yaml`);
    const settings = {
      ...SETTINGS,
      ...this.settings,
      listen_address: address,
      rpc_address: address,
      storage_port: this.peerPort,
      native_transport_port: this.clientPort,
      initial_token: tokensOf(address).join(),
      seed_provider: [
        {
          class_name: 'org.apache.cassandra.locator.SimpleSeedProvider',
          parameters: [{ seeds: seeds.join() }],
        },
      ],
    };
    writeFileSync(file, stringify(settings));
    const jamm = readdirSync(JARS).find((jar) => jar.startsWith('jamm-')) ?? 'jamm.jar';
    this.processes.start(address, 'java', [
      ...JVM_FLAGS,
      `-javaagent:${join(JARS, jamm)}`,
      `-Dlogback.configurationFile=${join(directory, 'logback.xml')}`,
      `-Djava.io.tmpdir=${directory}`,
      `-Dcassandra.config=${pathToFileURL(file).href}`,
      `-Dcassandra.storagedir=${join(directory, address)}`,
      ...(isReplacement ? [`-Dcassandra.replace_address_first_boot=${address}`] : []),
      '-cp',
      join(JARS, '*'),
      'org.apache.cassandra.service.CassandraDaemon',
    ]);
    return this.processes.untilLogged(address, /Startup complete/);
  }

  /** The CPU time that the JVMs have spent on compiling so far. */
  compilerCpuUs(): number {
    const threads = this.processes.pids.flatMap((pid) =>
      readdirSync(`/proc/${pid}/task`).map((thread) => `/proc/${pid}/task/${thread}`),
    );
    return threads.filter(isCompiler).reduce((sum, thread) => sum + threadCpuUs(thread), 0);
  }
}

function isCompiler(thread: string): boolean {
  try {
    return /^C[12] Compiler/.test(readFileSync(`${thread}/comm`, 'utf8'));
  } catch (error) {
    if (existsSync(thread)) throw error;
    return false;
  }
}

/** Evenly spaced tokens, with which the nodes can start at the same time. */
function tokensOf(address: string): readonly bigint[] {
  const node = ADDRESSES.findIndex((each) => each === address);
  const step = 2n ** 64n / BigInt(TOKENS * ADDRESSES.length);
  return Array.from(
    { length: TOKENS },
    (_, i) => BigInt(i * ADDRESSES.length + node) * step - 2n ** 63n + 1n,
  );
}

function fetchJars(): void {
  print(`fetching Cassandra ${VERSION} from Maven Central into ${JARS}`);
  const partial = `${JARS}.partial`;
  const args = [
    '--batch-mode',
    '--quiet',
    `--file=${join(import.meta.dirname, 'cassandra.pom.xml')}`,
    'org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies',
    `-Dcassandra.version=${VERSION}`,
    '-DincludeScope=runtime',
    `-DoutputDirectory=${partial}`,
  ];
  run('mvn', args, 'Maven (Debian: maven)');
  renameSync(partial, JARS);
}

function run(program: string, args: readonly string[], needed: string): void {
  const { error, status, stdout, stderr } = spawnSync(program, args, { encoding: 'utf8' });
  if (error !== undefined) throw new Error(`--cassandra needs ${needed}`, { cause: error });
  if (status !== 0) throw new Error(`${program} failed:\n${stdout}${stderr}`);
}
