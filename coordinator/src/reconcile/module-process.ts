import { type ChildProcess, fork } from 'node:child_process';
import { fileURLToPath, pathToFileURL } from 'node:url';
import type { Accepted, FailedCheck } from './check.ts';
import { HEAP_MIB_MAX, LIMITS, type Limits } from './limits.ts';
import type { MergeResponse, ModuleRequest } from './messages.ts';

const MAIN = fileURLToPath(new URL('./module-main.ts', import.meta.url));

/** Why the process sent no response. */
export type ModuleSilence = 'timed_out' | 'died';

/**
 * The parent's handle on a module's process. A process that hangs is killed, and a handle is never reused
 * after its process ends.
 * It is a process rather than a worker thread because a large allocation in a thread can abort the whole
 * coordinator, despite `resourceLimits`. It guards against mistakes, and is not a sandbox.
 */
export class ModuleProcess {
  /** Resolves with the reason once the process has ended. */
  readonly ended: Promise<string>;
  private readonly child: ChildProcess;
  private readonly limits: Limits;
  private state: 'loading' | 'ready' | 'ended' = 'loading';
  /** Receives the next message from the process. */
  private listener: ((message: unknown) => void) | undefined;

  constructor(file: string, limits: Limits) {
    this.limits = limits;
    this.child = fork(MAIN, [pathToFileURL(file).href, String(process.pid), String(limits.loadCpuMs)], {
      serialization: 'advanced',
      // Bun has no limit on the heap, and would read `.env` of the working directory.
      execArgv: ['bun' in process.versions ? '--no-env-file' : `--max-old-space-size=${HEAP_MIB_MAX}`],
      // A merge must depend only on its values, so the process gets no environment variables, and none of
      // their secrets.
      env: {},
      // A module's output goes to stderr, because stdout may carry a log or a JSON document.
      stdio: ['ignore', 2, 2, 'ipc'],
    });
    this.ended = new Promise((resolve) => {
      const end = (reason: string): void => {
        this.state = 'ended';
        this.listener?.('died');
        resolve(reason);
      };
      this.child.on('error', (error) => end(`its process cannot be started: ${error.message}`));
      this.child.on('exit', (code, signal) => end(reasonOf(code, signal, limits)));
    });
    this.child.on('message', (message) => this.listener?.(message));
    // The child must not keep the parent alive. While a response is awaited, the timeout's timer does that.
    this.child.unref();
    // Bun's channel has no `unref`.
    this.child.channel?.unref?.();
  }

  get isReady(): boolean {
    return this.state === 'ready';
  }

  /**
   * Waits for the result of the check. Call it once, before any merge. The process of a refused module is
   * ended.
   */
  async load(): Promise<Accepted | FailedCheck> {
    const verdict = await this.next<Accepted | FailedCheck>(this.limits.loadMs);
    if (verdict === 'died') return { refused: `${await this.ended}.` };
    if (verdict === 'timed_out')
      return {
        refused: `the module has not loaded after ${this.limits.loadMs / 1000} s: it waits for something, or the machine is overloaded.`,
      };
    if ('refused' in verdict) await this.end();
    else this.state = 'ready';
    return verdict;
  }

  /** Runs one merge; calls must not overlap. After `timed_out` or `died`, the process has ended. */
  async merge(request: ModuleRequest): Promise<MergeResponse | ModuleSilence> {
    // A failed send needs no handling: the exit of the process reports it.
    this.child.send(request, () => undefined);
    return await this.next<MergeResponse>(this.limits.mergeMs);
  }

  async end(): Promise<void> {
    this.state = 'ended';
    this.child.ref();
    this.child.kill('SIGKILL');
    await this.ended;
  }

  private async next<T>(withinMs: number): Promise<T | ModuleSilence> {
    if (this.state === 'ended') return 'died';
    const { promise, resolve } = Promise.withResolvers<T | ModuleSilence>();
    this.listener = (message) => resolve(message as T | ModuleSilence);
    // If the parent itself was stalled, the response may be waiting unread. I/O runs before immediates, so
    // the response wins.
    const timer = setTimeout(() => setImmediate(() => resolve('timed_out')), withinMs);
    const response = await promise;
    clearTimeout(timer);
    this.listener = undefined;
    if (response === 'timed_out') await this.end();
    return response;
  }
}

function reasonOf(code: number | null, signal: string | null, { loadCpuMs }: Limits): string {
  if (signal === 'SIGALRM')
    return `loading the module and checking it on its samples takes more than ${loadCpuMs / 1000} s of CPU time: an endless loop, or large samples`;
  if (signal === 'SIGABRT') return `it takes more than ${HEAP_MIB_MAX} MiB of memory`;
  return `its process exited unexpectedly (${signal ?? `code ${code}`})`;
}

/** Checks the module in a file exactly as a coordinator would. */
export async function checkFile(file: string): Promise<Accepted | FailedCheck> {
  const module = new ModuleProcess(file, LIMITS);
  const verdict = await module.load();
  await module.end();
  return verdict;
}
