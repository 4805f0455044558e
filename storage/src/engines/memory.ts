import { randomBytes } from 'node:crypto';
import { MemoryStore } from '../core/store/memory-store.ts';
import { StoreOutdated } from '../core/store/store.ts';
import type { OpenEngine } from './engine.ts';

/**
 * Returns an engine that writes nothing to disk. Each call creates an empty store with a new disk id, so the
 * cluster treats a restarted process as a node that lost its disk, and refills it. A pod that restarts within
 * the process, using the same engine, keeps its data.
 */
export function memoryEngine(): OpenEngine {
  let current = emptyStore();
  return () => {
    const store = current;
    return {
      name: 'memory',
      store,
      get isWriting() {
        return store.isWriting;
      },
      isStoreMissing: false,
      commit: () => {
        store.commit();
        return undefined;
      },
      availableBytes: () => undefined,
      isFatal: (error) => error instanceof StoreOutdated,
      onFatalError: (error) => {
        if (error instanceof StoreOutdated) current = emptyStore();
      },
      startMaintenance: () => undefined,
      close: () => store.close(),
    };
  };
}

function emptyStore(): MemoryStore {
  return new MemoryStore(randomBytes(16).toString('hex'));
}
