import { Command } from 'commander';
import { startLocalCluster } from '@circlet/cluster/testing/local-cluster.ts';
import { type BenchResponse, Client, type PhaseResult, measure } from './load.ts';

/**
 * `npm run bench:busy-key`: whether writes to a key get more expensive the more often it has been written.
 * Each workload rewrites one key, then alternates between that key and a new one, so that both are measured
 * on the same warm processes at the same time.
 */
interface Workload {
  readonly name: string;
  readonly writers: number;
  readonly bucket: 'siblings' | 'lww';
  readonly isSequenced: boolean;
}

const WORKLOADS: readonly Workload[] = [
  { name: 'sequenced-1', writers: 1, bucket: 'siblings', isSequenced: true },
  { name: 'sequenced-64', writers: 64, bucket: 'siblings', isSequenced: true },
  { name: 'plain-64', writers: 64, bucket: 'siblings', isSequenced: false },
  { name: 'lww-1', writers: 1, bucket: 'lww', isSequenced: false },
  { name: 'lww-64', writers: 64, bucket: 'lww', isSequenced: false },
  { name: 'lww-sequenced-64', writers: 64, bucket: 'lww', isSequenced: true },
];
const ROUNDS = 3;
const RATIO_MAX = 1.5;
const VALUE = Buffer.alloc(256, 1);

const command = new Command('bench:busy-key')
  .argument('[workloads...]', `any of ${WORKLOADS.map(({ name }) => name).join(', ')}`)
  .option('--writes <n>', 'rewrites of the key before it is measured', Number, 100_000)
  .option('--window <n>', 'writes per measurement', Number, 1_000)
  .parse();
const { writes, window } = command.opts<{ writes: number; window: number }>();
const unknown = command.args.find((name) => !WORKLOADS.some((workload) => workload.name === name));
if (unknown !== undefined) command.error(`there is no workload "${unknown}"`);

const cluster = await startLocalCluster({ storage: 3, coordinators: 2 });
const http = new Client(cluster.urls, 64);

/**
 * One key and its writers. In a bucket that keeps siblings, each write reads first and replaces what it read.
 */
class BusyKey {
  headBytes = 0;
  refused = 0;
  private readonly workload: Workload;
  private readonly path: string;
  private readonly sequences: number[] = [];

  constructor(workload: Workload, name: string) {
    this.workload = workload;
    this.path = `/v1/kv/${workload.bucket}/${workload.name}-${name}`;
  }

  async rewrite(operations: number): Promise<PhaseResult> {
    const { name, writers } = this.workload;
    const run = (writer: number): Promise<void> => this.write(writer);
    const measured = await measure({
      name,
      clients: writers,
      operations,
      run,
      servers: { all: cluster.pids() },
    });
    this.refused += measured.errors;
    return measured;
  }

  private async write(writer: number): Promise<void> {
    const { bucket, isSequenced } = this.workload;
    const headers: Record<string, string> = {};
    if (bucket === 'siblings') {
      const context = this.recordResponse(await http.request(writer, 'GET', this.path)).headers[
        'circlet-context'
      ];
      if (typeof context === 'string') headers['circlet-context'] = context;
    }
    if (isSequenced) {
      this.sequences[writer] = (this.sequences[writer] ?? 0) + 1;
      headers['idempotency-key'] = `writer-${writer}`;
      headers['circlet-sequence'] = `${this.sequences[writer]}`;
    }
    this.recordResponse(await http.request(writer, 'PUT', this.path, VALUE, headers));
  }

  private recordResponse(response: BenchResponse): BenchResponse {
    if (response.status > 300 && response.status !== 404)
      throw new Error(`unexpected status ${response.status}`);
    const fields = Object.entries(response.headers).map(([name, value]) => `${name}: ${String(value)}\r\n`);
    this.headBytes = Math.max(this.headBytes, fields.join('').length);
    return response;
  }
}

const median = (numbers: readonly number[]): number =>
  numbers.toSorted((a, b) => a - b)[numbers.length >> 1] ?? Number.NaN;
const printRow = (...cells: readonly (string | number)[]): boolean =>
  process.stdout.write(
    `${cells.map((cell, i) => (i === 0 ? `${cell}`.padEnd(18) : `${cell}`.padStart(12))).join('')}\n`,
  );

async function compare(workload: Workload): Promise<boolean> {
  const old = new BusyKey(workload, 'old');
  for (let done = 0; done < writes; done += window) {
    if (process.stderr.isTTY) process.stderr.write(`${workload.name}: ${done} of ${writes}\r`);
    await old.rewrite(Math.min(window, writes - done));
  }
  const [newUs, oldUs]: [number[], number[]] = [[], []];
  for (let round = 0; round < ROUNDS; round++) {
    const fresh = new BusyKey(workload, `new-${round}`);
    newUs.push((await fresh.rewrite(window)).serverCpuUs);
    oldUs.push((await old.rewrite(window)).serverCpuUs);
  }
  const ratio = median(oldUs) / median(newUs);
  printRow(
    workload.name,
    median(newUs).toFixed(0),
    median(oldUs).toFixed(0),
    ratio.toFixed(2),
    old.headBytes,
    old.refused,
  );
  return ratio <= RATIO_MAX && old.refused === 0;
}

try {
  const { status } = await http.request(0, 'PUT', '/v1/buckets/lww', Buffer.from('{"reconcile": "lww"}'));
  if (status !== 200) throw new Error(`could not configure the bucket: status ${status}`);
  process.stdout.write(`Server CPU per write, for a new key and for a key after ${writes} rewrites\n`);
  printRow('workload', 'new, µs', 'old, µs', 'ratio', 'head, bytes', 'refused');
  for (const workload of WORKLOADS) {
    const isWanted = command.args.length === 0 || command.args.includes(workload.name);
    if (isWanted && !(await compare(workload))) process.exitCode = 1;
  }
} finally {
  await http.close();
  await cluster.down();
}
