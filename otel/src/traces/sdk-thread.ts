import { Worker } from 'node:worker_threads';
import type { Logger } from '../log.ts';
import { Sampler } from './sampler.ts';
import type { Span } from './span.ts';
import type { Tracer } from './tracing.ts';
import { wallOriginMs } from './wall-origin.ts';

export interface Batch {
  /** JSON arrays of spans. JSON omits undefined attributes, and `replay` relies on that. */
  readonly chunks: readonly string[];
  readonly originMs: number;
}

/**
 * A message from the SDK thread. `stopped` requests termination, and is sent only under Deno and Bun: Deno
 * cannot close the thread's port.
 */
export type WorkerStatus = 'ready' | 'failed' | 'stopped';

/**
 * Passes spans in batches to the OpenTelemetry SDK, which runs in a worker thread with its own heap
 * (docs/internals/decisions.md). No request waits for that thread, and its failure only costs spans and a
 * warning.
 */
export class SdkThread implements Tracer {
  readonly sampler: Sampler;
  /** Resolves once the SDK has loaded, to whether it exports spans anywhere. */
  readonly isOn: Promise<boolean>;
  private readonly exited: Promise<false>;
  private readonly logger: Pick<Logger, 'warn'>;
  private readonly worker: Worker;
  /** The number of spans that the worker has not processed yet, in shared memory. */
  private readonly waiting = new Int32Array(new SharedArrayBuffer(4));
  private readonly delayMs: number;
  private readonly batchMax: number;
  private readonly queueMax: number;
  private hasFailed = false;
  /** The next batch: its span count, the spans already serialised, and the latest few. */
  private count = 0;
  private chunks: string[] = [];
  private spans: Span[] = [];
  private timer: NodeJS.Timeout | undefined;
  private warnedMs = Number.NEGATIVE_INFINITY;
  /** The latest periods whose spans may be lost. */
  private readonly losses: { readonly fromMs: number; untilMs: number }[] = [];

  constructor(env: NodeJS.ProcessEnv, logger: Pick<Logger, 'warn'>) {
    this.logger = logger;
    this.sampler = new Sampler(env);
    this.sampler.warnIfInvalid(logger);
    // The defaults of "General SDK configuration", except for a longer queue: a delayed worker receives
    // several batches at once.
    this.delayMs = wholeNumber(env['OTEL_BSP_SCHEDULE_DELAY']) ?? 5_000;
    this.queueMax = wholeNumber(env['OTEL_BSP_MAX_QUEUE_SIZE']) ?? 8_192;
    this.batchMax = Math.min(wholeNumber(env['OTEL_BSP_MAX_EXPORT_BATCH_SIZE']) ?? 512, this.queueMax);
    const worker = new Worker(new URL('sdk.ts', import.meta.url), {
      // Spans have already been batched in this thread.
      env: { ...env, OTEL_BSP_SCHEDULE_DELAY: '1', OTEL_BSP_MAX_QUEUE_SIZE: `${this.queueMax}` },
      execArgv: [],
      // Enough for a batch to be collected young. The default heap takes 80 MB more and is no faster.
      resourceLimits: { maxYoungGenerationSizeMb: 24 },
      workerData: this.waiting,
    });
    this.worker = worker;
    this.exited = new Promise((resolve) => {
      worker.once('exit', () => resolve(false));
    });
    const loaded = new Promise<true>((resolve) => {
      worker.on('message', (status: WorkerStatus) => {
        if (status === 'ready') resolve(true);
        else if (status === 'stopped') void worker.terminate();
        else this.warn('check the collector; OTEL_LOG_LEVEL=error shows details');
      });
    });
    worker.on('error', (error) => {
      this.hasFailed = true;
      const details = (env['OTEL_LOG_LEVEL'] ?? '') === '' ? {} : { error: String(error) };
      logger.warn({ todo: SDK_FAILED, ...details }, 'spans_not_sent');
    });
    this.isOn = Promise.race([loaded, this.exited]).finally(() => worker.unref());
  }

  end(span: Span, endedMs = performance.now()): void {
    span.endedMs = endedMs;
    if (this.spans.push(span) >= CHUNK_SPANS) this.serializeChunk();
    this.count++;
    if (this.count >= this.batchMax) this.flush();
    else this.timer ??= setTimeout(() => this.flush(), this.delayMs).unref();
  }

  mayHaveLost(endedMs: number): boolean {
    return (
      this.hasFailed || this.losses.some(({ fromMs, untilMs }) => fromMs <= endedMs && endedMs <= untilMs)
    );
  }

  /** Flushes the remaining spans, waiting at most `withinMs`. */
  async stop(withinMs: number): Promise<void> {
    this.flush();
    this.worker.postMessage('stop', []);
    let timer: NodeJS.Timeout | undefined;
    const late = new Promise((resolve) => {
      timer = setTimeout(resolve, withinMs);
    });
    await Promise.race([this.exited, late]);
    clearTimeout(timer);
  }

  private serializeChunk(): void {
    this.chunks.push(JSON.stringify(this.spans));
    this.spans = [];
  }

  private flush(): void {
    this.serializeChunk();
    const { chunks, count } = this;
    clearTimeout(this.timer);
    this.timer = undefined;
    this.chunks = [];
    this.count = 0;
    if (Atomics.load(this.waiting, 0) >= this.queueMax) {
      this.warn(this.hasFailed ? SDK_FAILED : 'the SDK does not keep up: sample fewer requests');
      return;
    }
    Atomics.add(this.waiting, 0, count);
    this.worker.postMessage({ chunks, originMs: wallOriginMs() } satisfies Batch, []);
  }

  /** A span is reported lost up to a delay and a timeout after it ended, and the next report takes as long again. */
  private noteLoss(): void {
    const nowMs = performance.now();
    const marginMs = this.delayMs + EXPORT_TIMEOUT_MS;
    const loss = { fromMs: nowMs - marginMs, untilMs: nowMs + marginMs };
    const last = this.losses.at(-1);
    if (last !== undefined && last.untilMs >= loss.fromMs) last.untilMs = loss.untilMs;
    else if (this.losses.push(loss) > LOSSES_KEPT) this.losses.shift();
  }

  private warn(todo: string): void {
    this.noteLoss();
    if (performance.now() - this.warnedMs < WARN_EVERY_MS) return;
    this.warnedMs = performance.now();
    this.logger.warn({ todo }, 'spans_not_sent');
  }
}

const wholeNumber = (text = '') => (/^\s*\d{1,9}\s*$/.test(text) ? Number(text) : undefined);

const SDK_FAILED =
  'the SDK has failed: check the OTEL_* variables and restart; OTEL_LOG_LEVEL=error shows details';
/**
 * A chunk this small is still in the CPU cache when it is serialised or parsed, and the garbage collector
 * need not scan strings.
 */
const CHUNK_SPANS = 32;
/** How long the OTLP exporters retry by default. */
const EXPORT_TIMEOUT_MS = 10_000;
const LOSSES_KEPT = 64;
const WARN_EVERY_MS = 60_000;
