import { Argument, Command } from 'commander';
import { aboveZero } from './runner/flags.ts';
import { BenchCluster } from './runner/cluster.ts';
import { type BenchResponse, expectStatus, measure } from './runner/load.ts';
import { print, tablePrinter } from './runner/report.ts';
import { runRounds } from './runner/rounds.ts';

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

/**
 * Whether writes to a key get more expensive the more often it has been written. Each workload rewrites one key,
 * then alternates between that key and a new one, so that both are measured on the same warm processes at the
 * same time.
 */
export const preset = new Command('busy-key')
  .addArgument(new Argument('[workloads...]', 'workloads to run').choices(WORKLOADS.map(({ name }) => name)))
  .option('--writes <n>', 'rewrites of the key before it is measured', aboveZero, 100_000)
  .option('--window <n>', 'writes per measurement', aboveZero, 1_000)
  .action(async (names: readonly string[], { writes, window }: { writes: number; window: number }) => {
    await using cluster = await BenchCluster.start(64, { coordinators: 2 });
    expectStatus(
      await cluster.http.request(0, 'PUT', '/v1/buckets/lww', Buffer.from('{"reconcile": "lww"}')),
      200,
    );
    print(`Server CPU per write, for a new key and for a key after ${writes} rewrites`);
    const printRow = tablePrinter(18);
    for (const workload of WORKLOADS.filter(({ name }) => names.length === 0 || names.includes(name))) {
      const old = new BusyKey(cluster, workload, 'old');
      for (let done = 0; done < writes; done += window) {
        if (process.stderr.isTTY) process.stderr.write(`${workload.name}: ${done} of ${writes}\r`);
        await old.rewrite(Math.min(window, writes - done));
      }
      const cpu = await runRounds(ROUNDS, async (samples, round) => {
        samples.add('new', await new BusyKey(cluster, workload, `new-${round}`).rewrite(window));
        samples.add('old', await old.rewrite(window));
      });
      const ratio = cpu.median('old') / cpu.median('new');
      printRow({
        workload: workload.name,
        'new, µs': cpu.median('new'),
        'old, µs': cpu.median('old'),
        ratio: ratio.toFixed(2),
        'head, bytes': old.headBytes,
        refused: old.refused,
      });
      if (!(ratio <= RATIO_MAX) || old.refused > 0) process.exitCode = 1;
    }
  });

/** One key and its writers. In a bucket that keeps siblings, each write reads first and replaces what it read. */
class BusyKey {
  headBytes = 0;
  refused = 0;
  private readonly cluster: BenchCluster;
  private readonly workload: Workload;
  private readonly path: string;
  private readonly sequences: number[] = [];

  constructor(cluster: BenchCluster, workload: Workload, name: string) {
    this.cluster = cluster;
    this.workload = workload;
    this.path = `/v1/kv/${workload.bucket}/${workload.name}-${name}`;
  }

  /** Returns the server CPU per write. */
  async rewrite(operations: number): Promise<number> {
    const phase = { clients: this.workload.writers, operations, run: (writer: number) => this.write(writer) };
    const { errors, serverCpuUs } = await measure(phase, this.cluster.servers);
    this.refused += errors.length;
    return serverCpuUs;
  }

  private async write(writer: number): Promise<void> {
    const { bucket, isSequenced } = this.workload;
    const { http } = this.cluster;
    const headers: Record<string, string> = {};
    if (bucket === 'siblings') {
      const read = this.recordResponse(await http.request(writer, 'GET', this.path));
      const context = read.headers['circlet-context'];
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
    expectStatus(response, 200, 204, 300, 404);
    const fields = Object.entries(response.headers).map(([name, value]) => `${name}: ${String(value)}\r\n`);
    this.headBytes = Math.max(this.headBytes, fields.join('').length);
    return response;
  }
}
