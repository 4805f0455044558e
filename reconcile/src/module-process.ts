import { type ChildProcess, fork } from 'node:child_process';
import { fileURLToPath, pathToFileURL } from 'node:url';
import type { Accepted, Refused } from './check.ts';
import { HEAP_MIB_MAX, LIMITS, type Limits } from './limits.ts';
import type { MergeAnswer, MergeRequest } from './messages.ts';

const MAIN = fileURLToPath(new URL('./module-main.ts', import.meta.url));

/** Nothing was answered: it took too long, or its process is gone. */
export type Silence = 'timed_out' | 'died';

/** This side of the process of a module. It is used for as long as all goes well: whatever hangs or dies is ended for good. */
export class ModuleProcess {
  /** Resolves to the reason, once there is no process any more. */
  readonly ended: Promise<string>;
  private readonly child: ChildProcess;
  private readonly limits: Limits;
  private state: 'loading' | 'ready' | 'ended' = 'loading';
  /** Takes what the module says next. */
  private listener: ((said: unknown) => void) | undefined;

  constructor(file: string, limits: Limits) {
    this.limits = limits;
    this.child = fork(MAIN, [pathToFileURL(file).href, String(process.pid)], {
      serialization: 'advanced',
      // Bun has no limit on the heap, and would read `.env` of the working directory.
      execArgv: ['bun' in process.versions ? '--no-env-file' : `--max-old-space-size=${HEAP_MIB_MAX}`],
      // A merge depends on the values alone, so it gets no environment, and no secrets in it.
      env: {},
      // What a module prints goes to stderr: stdout may be a log or a document.
      stdio: ['ignore', 2, 2, 'ipc'],
    });
    this.ended = new Promise((resolve) => {
      const end = (reason: string): void => {
        this.state = 'ended';
        this.listener?.('died');
        resolve(reason);
      };
      this.child.on('error', (error) => end(`its process cannot be started: ${error.message}`));
      this.child.on('exit', (code, signal) => end(reasonOf(code, signal)));
    });
    this.child.on('message', (said) => this.listener?.(said));
    // The deadline of whoever waits for an answer keeps this process alive; a module never does.
    this.child.unref();
    // Bun's channel has no `unref`.
    this.child.channel?.unref?.();
  }

  get isReady(): boolean {
    return this.state === 'ready';
  }

  /** To be called once, and before any merge. What is refused has no process any more. */
  async load(): Promise<Accepted | Refused> {
    const verdict = await this.next<Accepted | Refused>(this.limits.loadMs);
    if (verdict === 'died') return { refused: `${await this.ended}.` };
    if (verdict === 'timed_out') {
      const seconds = this.limits.loadMs / 1000;
      return {
        refused: `loading it and merging its samples about 2,000 times takes more than ${seconds} s: an endless loop, or large samples.`,
      };
    }
    if ('refused' in verdict) await this.end();
    else this.state = 'ready';
    return verdict;
  }

  /** One at a time. After `timed_out` and `died` there is no process any more. */
  async merge(request: MergeRequest): Promise<MergeAnswer | Silence> {
    // That it cannot be sent is told by the end of the process.
    this.child.send(request, () => undefined);
    return await this.next<MergeAnswer>(this.limits.mergeMs);
  }

  async end(): Promise<void> {
    this.state = 'ended';
    this.child.ref();
    this.child.kill('SIGKILL');
    await this.ended;
  }

  private async next<T>(withinMs: number): Promise<T | Silence> {
    if (this.state === 'ended') return 'died';
    const { promise, resolve } = Promise.withResolvers<T | Silence>();
    this.listener = (said) => resolve(said as T | Silence);
    // When it was this process that stood still, the answer is here and only has to be read: that comes before immediates.
    const timer = setTimeout(() => setImmediate(() => resolve('timed_out')), withinMs);
    const said = await promise;
    clearTimeout(timer);
    this.listener = undefined;
    if (said === 'timed_out') await this.end();
    return said;
  }
}

function reasonOf(code: number | null, signal: string | null): string {
  if (signal === 'SIGABRT') return `it takes more than ${HEAP_MIB_MAX} MiB of memory`;
  return `its process ended by itself (${signal ?? `code ${code}`})`;
}

/** What a coordinator would say of the module in a file. */
export async function checkFile(file: string): Promise<Accepted | Refused> {
  const module = new ModuleProcess(file, LIMITS);
  const verdict = await module.load();
  await module.end();
  return verdict;
}
