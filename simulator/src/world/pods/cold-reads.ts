import { latin1 } from '@circlet/shared/codec/bytes.ts';
import type { Prefetch } from '@circlet/shared/host/ports.ts';
import { isListRequest } from '@circlet/shared/protocol/coordinator-node/listing.ts';

/** Imitates a store that has outgrown its memory: a request waits for `load`, and only those of one key keep their order. */
export function coldReads(load: (done: () => void) => void): Prefetch {
  const byKey = new Map<string, (() => void)[]>();
  const releaseKey = (key: string): void => {
    for (const release of byKey.get(key)?.splice(0) ?? []) release();
  };
  return {
    isActive: true,
    admit: (request, release) => {
      const key = isListRequest(request) ? '' : latin1(request.key);
      const waiting = byKey.getOrInsertComputed(key, () => []);
      if (waiting.push(release) === 1) load(() => releaseKey(key));
      return true;
    },
    releaseAll: () => {
      for (const key of byKey.keys()) releaseKey(key);
    },
  };
}
