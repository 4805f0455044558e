import { randomBytes } from 'node:crypto';
import { MemoryStore } from '../core/store/memory-store.ts';
import { StoreOutdated } from '../core/store/store.ts';
import type { OpenEngine } from './engine.ts';

/**
 * The engine that writes nothing to disk. Each call makes an empty store with a new disk id, so the cluster treats a restarted process
 * as a pod that lost its disk and refills it. A pod that is restarted within the process, with the same result of this call, keeps its data.
 */
export function memoryEngine(): OpenEngine {
  let kept = emptyStore();
  return () => {
    const store = kept;
    return {
      name: 'memory',
      store,
      get isWriting() {
        return store.isWriting;
      },
      availableBytes: () => undefined,
      isFatal: (error) => error instanceof StoreOutdated,
      failed: (error) => {
        if (error instanceof StoreOutdated) kept = emptyStore();
      },
      maintain: () => undefined,
      close: () => store.close(),
    };
  };
}

function emptyStore(): MemoryStore {
  return new MemoryStore(randomBytes(16).toString('hex'));
}
