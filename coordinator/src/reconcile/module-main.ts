import '@circlet/shared/bin/no-fast-calls.mjs';
import { Worker } from 'node:worker_threads';
import { type Accepted, type FailedCheck, check } from './check.ts';
import type { Merge } from './contract.ts';
import { errorText } from './error-text.ts';
import { loadAsEsModules } from './es-modules.ts';
import { RESULT_BYTES_MAX } from './limits.ts';
import type { MergeResponse, ModuleRequest, ModuleMessage } from './messages.ts';
import { mergeStored } from './stored.ts';

/** The entry point of a module's process: loads the module, checks it, and then serves merge requests. */

const SAMPLES_MAX = 64;
const [, , url = '', parentPid = '', loadCpuMs = ''] = process.argv;
let merge: Merge | undefined;
/**
 * Hidden from the module: many libraries send "ready" to their parent process, which would be mistaken for a
 * response.
 */
const send = process.send?.bind(process);
delete process.send;

// An endless loop blocks the event loop, so a worker thread ends this process: when its parent is gone, and when loading has
// used up its CPU time.
const WATCH = `
  setInterval(() => process.ppid === ${Number(parentPid)} || process.kill(process.pid, 'SIGKILL'), 1000);
  const loading = setInterval(() => {
    const { user, system } = process.cpuUsage();
    if ((user + system) / 1000 > ${Number(loadCpuMs)}) process.kill(process.pid, 'SIGALRM');
  }, 100);
  process.getBuiltinModule('node:worker_threads').parentPort.once('message', () => clearInterval(loading));`;
const watchdog = new Worker(WATCH, { eval: true });
watchdog.unref();

// An async merge has already failed by returning a promise, so a later rejection is irrelevant.
process.on('unhandledRejection', () => undefined);

process.on('message', (request: ModuleRequest) => sendToParent(handleMerge(request)));
// If the parent exits while the module is loading, Node would warn of an unsettled await in this file.
process.on('disconnect', () => process.exit(0));
sendToParent(await load());
// oxlint-disable-next-line unicorn/require-post-message-target-origin -- it is a worker, not a window
watchdog.postMessage('loaded');

async function load(): Promise<Accepted | FailedCheck> {
  try {
    loadAsEsModules();
    const loaded = (await import(url)) as Readonly<Record<string, unknown>>;
    const { merge: exported, samples } = loaded;
    if (typeof exported !== 'function') return { refused: 'it exports no function "merge".' };
    if (!Array.isArray(samples) || samples.length < 2 || samples.length > SAMPLES_MAX)
      return { refused: `it exports no array "samples" of 2 to ${SAMPLES_MAX} values.` };
    merge = exported as Merge;
    return check(merge, samples);
  } catch (error) {
    return { refused: errorText(error) };
  }
}

function handleMerge({ siblings, place }: ModuleRequest): MergeResponse {
  try {
    const { value } = mergeStored(merge as Merge, siblings, place);
    return value.length > RESULT_BYTES_MAX ? 'too_large' : value;
  } catch {
    return 'threw';
  }
}

function sendToParent(message: ModuleMessage): void {
  send?.(message);
}
