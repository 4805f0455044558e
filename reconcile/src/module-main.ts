import { Worker } from 'node:worker_threads';
import { type Accepted, type Refused, check } from './check.ts';
import type { Merge } from './contract.ts';
import { errorText } from './error-text.ts';
import { loadAsEsModules } from './es-modules.ts';
import { RESULT_BYTES_MAX } from './limits.ts';
import type { MergeAnswer, MergeRequest, Message } from './messages.ts';
import { mergeStored } from './stored.ts';

/** The process of one module: loads it, checks it, and then merges whatever it is sent. */

const SAMPLES_MAX = 64;
const [, , url = '', pod = ''] = process.argv;
let merge: Merge | undefined;
/** Taken away from the module: many a program says "ready" to whoever started it, which here would be an answer. */
const send = process.send?.bind(process);
delete process.send;

// A merge that never ends hears of nothing, so a thread looks whether the pod is still there. Else it would spin for ever.
const WATCH = `setInterval(() => process.ppid === ${Number(pod)} || process.kill(process.pid, 'SIGKILL'), 1000)`;
new Worker(WATCH, { eval: true }).unref();

// An async merge has failed already, by returning a promise. What becomes of that is of no interest.
process.on('unhandledRejection', () => undefined);

process.on('message', (request: MergeRequest) => say(answer(request)));
say(await load());

async function load(): Promise<Accepted | Refused> {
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

function answer({ siblings, place }: MergeRequest): MergeAnswer {
  try {
    const { value } = mergeStored(merge as Merge, siblings, place);
    return value.length > RESULT_BYTES_MAX ? 'too_large' : value;
  } catch {
    return 'threw';
  }
}

function say(message: Message): void {
  send?.(message);
}
