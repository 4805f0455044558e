import { abortError } from '../errors.ts';

/** Many calls often share a signal, and Node walks all its listeners to add or remove one. So each signal gets one. */
const callbacks = new WeakMap<AbortSignal, Set<() => void>>();

/** Calls back when the signal fires, or at once if it has. The returned function unsubscribes. */
export function onAbort(signal: AbortSignal | undefined, callback: () => void): () => void {
  if (signal?.aborted) callback();
  if (signal === undefined || signal.aborted) return () => undefined;
  const waiting = callbacks.get(signal) ?? new Set();
  if (!callbacks.has(signal)) {
    callbacks.set(signal, waiting);
    signal.addEventListener('abort', callAll, { once: true });
  }
  waiting.add(callback);
  return () => {
    waiting.delete(callback);
    if (waiting.size > 0 || callbacks.get(signal) !== waiting) return;
    callbacks.delete(signal);
    signal.removeEventListener('abort', callAll);
  };
}

function callAll({ target }: Event): void {
  for (const callback of callbacks.get(target as AbortSignal) ?? []) callback();
}

/** Stops waiting for the promise when the signal fires. */
export function abortable<T>(promise: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  if (signal === undefined) return promise;
  return new Promise((resolve, reject) => {
    const unsubscribe = onAbort(signal, () => reject(abortError(signal)));
    void promise.then(resolve, reject).finally(unsubscribe);
  });
}
