import { setFlagsFromString } from 'node:v8';

/**
 * Tunes V8's collector for a process with a small heap through which many large buffers pass.
 *
 * - By default every 64 MB of new buffers starts a full collection, although nearly all of them die young. The
 *   first flag counts buffers against the heap's ordinary limit instead.
 * - Little survives a commit group, so waking other threads costs more than the scavenge that they would share.
 *
 * Call it once the pod has started: V8 rejects the code cache of modules that load after a flag has changed. The
 * size of the nursery cannot be set this late, so it is in `bin/storage.mjs`.
 */
export function tuneHeap(): void {
  setFlagsFromString('--external-memory-accounted-in-global-limit');
  setFlagsFromString('--no-parallel-scavenge');
}
