import { abortError } from '../errors.ts';
import { onAbort } from '../transport/abort.ts';

interface Gate {
  running: number;
  /** Each function lets one task start. They are in order of arrival. */
  readonly waiting: Set<() => void>;
}

/** Limits how many tasks of each key run at once. A key takes memory only while it has tasks. */
export class KeyLimit {
  readonly #limit: number;
  readonly #gates = new Map<string, Gate>();

  constructor(limit: number) {
    this.#limit = limit;
  }

  async run<T>(key: string, signal: AbortSignal | undefined, task: () => Promise<T>): Promise<T> {
    const gate = this.#gates.get(key) ?? { running: 0, waiting: new Set() };
    this.#gates.set(key, gate);
    if (gate.running < this.#limit) gate.running++;
    else await waitAt(gate, signal);
    try {
      return await task();
    } finally {
      const [startNext] = gate.waiting;
      if (startNext !== undefined) startNext();
      else if (--gate.running === 0) this.#gates.delete(key);
    }
  }
}

function waitAt({ waiting }: Gate, signal: AbortSignal | undefined): Promise<void> {
  return new Promise((resolve, reject) => {
    const start = (): void => {
      waiting.delete(start);
      unsubscribe();
      resolve();
    };
    waiting.add(start);
    const unsubscribe = onAbort(signal, () => {
      waiting.delete(start);
      reject(abortError(signal as AbortSignal));
    });
  });
}
