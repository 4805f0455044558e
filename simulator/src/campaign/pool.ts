import { brokenSeed, type SeedResult } from './seed-result.ts';
import type { SeedRange } from './seed-range.ts';
import { WorkerProcess } from './worker-process.ts';

export interface PoolOptions {
  readonly worker: URL;
  readonly jobs: number;
  readonly chunks: Iterable<SeedRange>;
  readonly seedMaxMs: number;
  /** Lets running seeds finish, and starts no more. */
  readonly stop: AbortSignal;
  /** Abandons running seeds. */
  readonly kill: AbortSignal;
  readonly onResult: (result: SeedResult) => void;
  /** Receives the results of a chunk, or of the prefix of it that was run. */
  readonly onChunk: (results: readonly SeedResult[]) => void;
}

/**
 * Runs chunks of seeds in `jobs` processes. If a process dies, its current seed fails and the process is
 * replaced.
 */
export async function runChunks(options: PoolOptions): Promise<void> {
  const pool = new Pool(options);
  await pool.run();
}

class Pool {
  private readonly options: PoolOptions;
  private readonly chunks: Iterator<SeedRange>;
  /** The unfinished parts of the chunks of dead workers. */
  private readonly unfinished: SeedRange[] = [];
  private readonly workers = new Set<WorkerProcess>();

  constructor(options: PoolOptions) {
    this.options = options;
    this.chunks = options.chunks[Symbol.iterator]();
  }

  async run(): Promise<void> {
    const { stop, kill, jobs } = this.options;
    const killAll = () => this.workers.forEach((worker) => worker.kill());
    const stopAll = () => this.workers.forEach((worker) => worker.stop());
    kill.addEventListener('abort', killAll);
    stop.addEventListener('abort', stopAll);
    try {
      await Promise.all(Array.from({ length: jobs }, () => this.runJob()));
      await Promise.all([...this.workers].map(async (worker) => await worker.dismiss()));
    } finally {
      killAll();
      kill.removeEventListener('abort', killAll);
      stop.removeEventListener('abort', stopAll);
    }
  }

  /** Runs one chunk after another on one worker, and replaces the worker if it dies. */
  private async runJob(): Promise<void> {
    let worker: WorkerProcess | undefined;
    for (let chunk = this.next(); chunk !== undefined; chunk = this.next()) {
      worker ??= this.newWorker();
      const survived = await this.runChunk(worker, chunk);
      if (!survived) {
        this.workers.delete(worker);
        worker = undefined;
      }
    }
  }

  private async runChunk(worker: WorkerProcess, chunk: SeedRange): Promise<boolean> {
    const results: SeedResult[] = [];
    const onResult = (result: SeedResult) => {
      results.push(result);
      this.options.onResult(result);
    };
    const end = await worker.run(chunk, onResult);
    if (end.kind !== 'idle' && !this.options.kill.aborted) {
      if (end.kind === 'startFailed') throw new Error(`A worker cannot start (${end.cause}).`);
      const seed = chunk.from + results.length;
      if (seed <= chunk.to) onResult(brokenSeed(seed, `the process that ran this seed died: ${end.cause}`));
      if (seed < chunk.to) this.unfinished.push({ from: seed + 1, to: chunk.to });
    }
    if (results.length > 0) this.options.onChunk(results);
    return end.kind === 'idle';
  }

  private next(): SeedRange | undefined {
    if (this.options.stop.aborted || this.options.kill.aborted) return undefined;
    const next = this.unfinished.pop() ?? this.chunks.next().value;
    return next === undefined ? undefined : (next as SeedRange);
  }

  private newWorker(): WorkerProcess {
    const worker = new WorkerProcess(this.options.worker, this.options.seedMaxMs);
    this.workers.add(worker);
    return worker;
  }
}
