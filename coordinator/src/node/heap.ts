import { BufferCollector } from './buffer-collector.ts';
import { IS_NODE } from './other-runtimes.ts';

/**
 * Keeps the heap small under load. The old generation is collected when it has doubled, not quadrupled.
 * Pretenuring is off, because V8 would treat spans as long-lived while they wait for export.
 *
 * Call it once the listeners are up: V8 rejects the code cache of modules that load after a flag has changed. V8 reads these flags when it
 * uses them, so they can be set late. That does not hold for the memory reducer's: V8 aborts if one changes while any
 * thread is amid its idle collections, so `bin/coordinator.mjs` turns it off.
 */
export function tuneHeap(): void {
  if (!IS_NODE) return;
  const v8 = process.getBuiltinModule('node:v8');
  v8.setFlagsFromString('--heap-growing-percent=100');
  v8.setFlagsFromString('--no-allocation-site-pretenuring');
  collector = new BufferCollector({
    bufferBytes: () => v8.getHeapStatistics().external_memory,
    collectNursery,
  });
}

/** Undefined unless the coordinator has the process to itself and has called `tuneHeap`. */
let collector: BufferCollector | undefined;

/** Reports the size of a request's or a response's body, so that large buffers are freed early. */
export function countBodyBytes(bytes: number): void {
  collector?.onBodyBytes(bytes);
}

let gc: NodeJS.GCFunction | undefined;

/** V8 gives `gc` only to a new context, which is created on first use to keep it out of the startup time. */
function collectNursery(): void {
  if (gc === undefined) {
    process.getBuiltinModule('node:v8').setFlagsFromString('--expose-gc');
    gc = process.getBuiltinModule('node:vm').runInNewContext('gc') as NodeJS.GCFunction;
  }
  gc({ type: 'minor' });
}
