import { Worker } from 'node:worker_threads';
import type { Logger } from '../log.ts';
import { Sampler } from './sampler.ts';
import type { Span } from './span.ts';
import type { Tracer } from './tracing.ts';

export interface Batch {
  /** Arrays of spans as JSON, which leaves out the attributes that are undefined: `replay` relies on that. */
  readonly chunks: readonly string[];
  readonly originMs: number;
}

/** `stopped` asks to be terminated. Only Deno and Bun send it: Deno cannot close the thread's port. */
export type Report = 'ready' | 'failed' | 'stopped';

/**
 * Hands spans in batches to OpenTelemetry's SDK, which has a thread and a heap of its own (docs/decisions/0009-traces.md). Whatever
 * happens to that thread costs spans and a warning, and no request waits for it.
 */
export class SdkThread implements Tracer {
  readonly sampler: Sampler;
  /** When the SDK is loaded: whether it sends spans anywhere. */
  readonly isOn: Promise<boolean>;
  private readonly exited: Promise<false>;
  private readonly logger: Pick<Logger, 'warn'>;
  private readonly worker: Worker;
  /** Spans that the thread has not got through yet. */
  private readonly waiting = new Int32Array(new SharedArrayBuffer(4));
  private readonly delayMs: number;
  private readonly batchMax: number;
  private readonly queueMax: number;
  private hasFailed = false;
  /** The next batch: how many spans it has, those that are text already, and the last few. */
  private count = 0;
  private chunks: string[] = [];
  private spans: Span[] = [];
  private timer: NodeJS.Timeout | undefined;
  private originMs = performance.timeOrigin;
  private warnedMs = Number.NEGATIVE_INFINITY;

  constructor(env: NodeJS.ProcessEnv, logger: Pick<Logger, 'warn'>) {
    this.logger = logger;
    this.sampler = new Sampler(env);
    if (!this.sampler.isUnderstood) {
      const todo =
        'everything is traced; for one in a hundred: OTEL_TRACES_SAMPLER=parentbased_traceidratio OTEL_TRACES_SAMPLER_ARG=0.01';
      logger.warn({ todo }, 'sampler_not_understood');
    }
    // The defaults of "General SDK configuration", but for a longer queue: a thread that was held up gets several batches at once.
    this.delayMs = wholeNumber(env['OTEL_BSP_SCHEDULE_DELAY']) ?? 5_000;
    this.queueMax = wholeNumber(env['OTEL_BSP_MAX_QUEUE_SIZE']) ?? 8_192;
    this.batchMax = Math.min(wholeNumber(env['OTEL_BSP_MAX_EXPORT_BATCH_SIZE']) ?? 512, this.queueMax);
    const worker = new Worker(new URL('sdk.ts', import.meta.url), {
      // Spans have waited here.
      env: { ...env, OTEL_BSP_SCHEDULE_DELAY: '1', OTEL_BSP_MAX_QUEUE_SIZE: `${this.queueMax}` },
      execArgv: [],
      // Room for a batch to die young. Left to itself the heap takes 80 MB more, and is no quicker.
      resourceLimits: { maxYoungGenerationSizeMb: 24 },
      workerData: this.waiting,
    });
    this.worker = worker;
    this.exited = new Promise((resolve) => {
      worker.once('exit', () => resolve(false));
    });
    const loaded = new Promise<true>((resolve) => {
      worker.on('message', (report: Report) => {
        if (report === 'ready') resolve(true);
        else if (report === 'stopped') void worker.terminate();
        else this.warn('see to the collector; OTEL_LOG_LEVEL=error says more');
      });
    });
    worker.on('error', (error) => {
      this.hasFailed = true;
      const said = (env['OTEL_LOG_LEVEL'] ?? '') === '' ? {} : { error: String(error) };
      logger.warn({ todo: SDK_FAILED, ...said }, 'spans_not_sent');
    });
    this.isOn = Promise.race([loaded, this.exited]).finally(() => worker.unref());
  }

  end(span: Span, endedMs = performance.now()): void {
    span.endedMs = endedMs;
    if (this.spans.push(span) >= CHUNK_SPANS) this.seal();
    if (++this.count >= this.batchMax) this.handOver();
    else this.timer ??= setTimeout(() => this.handOver(), this.delayMs).unref();
  }

  /** Has what is left sent, and waits for that no longer than `withinMs`. */
  async stop(withinMs: number): Promise<void> {
    this.handOver();
    this.worker.postMessage('stop', []);
    let timer: NodeJS.Timeout | undefined;
    const late = new Promise((resolve) => {
      timer = setTimeout(resolve, withinMs);
    });
    await Promise.race([this.exited, late]);
    clearTimeout(timer);
  }

  private seal(): void {
    this.chunks.push(JSON.stringify(this.spans));
    this.spans = [];
  }

  private handOver(): void {
    this.seal();
    const { chunks, count } = this;
    clearTimeout(this.timer);
    this.timer = undefined;
    this.chunks = [];
    this.count = 0;
    if (Atomics.load(this.waiting, 0) >= this.queueMax) {
      this.warn(this.hasFailed ? SDK_FAILED : 'the SDK does not keep up: sample fewer requests');
      return;
    }
    // The origin is finer than `Date.now()`, and good until the wall clock is set.
    const originMs = Date.now() - performance.now();
    if (Math.abs(originMs - this.originMs) > 2) this.originMs = originMs;
    Atomics.add(this.waiting, 0, count);
    this.worker.postMessage({ chunks, originMs: this.originMs } satisfies Batch, []);
  }

  private warn(todo: string): void {
    if (performance.now() - this.warnedMs < WARN_EVERY_MS) return;
    this.warnedMs = performance.now();
    this.logger.warn({ todo }, 'spans_not_sent');
  }
}

const wholeNumber = (text = '') => (/^\s*\d{1,9}\s*$/.test(text) ? Number(text) : undefined);

const SDK_FAILED =
  'the SDK has failed: check the OTEL_* variables and restart; OTEL_LOG_LEVEL=error says more';
/** So few are still in the caches when they are written, and when they are read; and the garbage collector need not look into text. */
const CHUNK_SPANS = 32;
const WARN_EVERY_MS = 60_000;
