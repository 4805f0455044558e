import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { programDriver } from '../../../clients/testing/driver.ts';
import { PYTHON } from '../../../clients/testing/install.ts';
import type { Recipes } from './crash-tests.ts';
import { testJobs, testSharedJobs } from './job-tests.ts';
import type { Worker } from './queue.ts';

const RECIPES = join(import.meta.dirname, '..');

/** The Python recipes, in a process that runs until the test file ends. The Python client must be installed. */
export function pythonRecipes(): Recipes {
  const driver = programDriver<object>('env', '-C', RECIPES, PYTHON, '-B', '-m', 'testing.driver');
  const call = <T>(command: object): Promise<T> =>
    new Promise((resolve, reject) =>
      driver(command, ({ result, error }) =>
        error === undefined ? resolve((result ?? undefined) as T) : reject(new Error(error.message)),
      ),
    );
  return (url) => ({
    assign: (...args) => call({ url, method: 'assign', args }),
    place: (...args) => call({ url, method: 'place', args }),
  });
}

type WorkerEvent =
  { readonly run: string; readonly args: [number, number, string] } | { readonly reported: unknown };

/** Tests jobs.py, alone and beside jobs.ts. The Python client must be installed. */
export function testPythonJobs(url: string): void {
  const driver = programDriver<object>('env', '-C', RECIPES, PYTHON, '-B', '-m', 'testing.workers');
  const send = (command: object) => driver(command, () => undefined);
  const call = (command: object, onEvent?: (event: WorkerEvent) => void) =>
    new Promise<void>((resolve, reject) =>
      driver(command, ({ event, error }) => {
        if (event) onEvent?.(event as WorkerEvent);
        else if (error) reject(Object.assign(new Error(error.message), error));
        else resolve();
      }),
    );
  const pythonWorker: Worker = (settings, run, signal, onError) => {
    const worker = randomUUID();
    signal.addEventListener('abort', () => send({ op: 'stop', worker }));
    const ended = call({ op: 'work', worker, ...settings }, (event) => {
      if ('reported' in event) return onError(event.reported);
      const end = (error?: Error) => send({ op: 'end', run: event.run, error: error?.message });
      run(...event.args).then(() => end(), end);
    });
    // The process can end with the test file, before the last test's workers have stopped.
    void Promise.allSettled([ended]);
    return ended;
  };
  const enqueue = (bucket: string, key: string, body: number, delayMs: number) =>
    call({ op: 'enqueue', url, bucket, key, body, delay: delayMs / 1000 });
  testJobs(pythonWorker, url);
  testSharedJobs(pythonWorker, enqueue, url);
}
