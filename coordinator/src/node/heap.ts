import { IS_NODE } from './other-runtimes.ts';

/**
 * Keeps the heap small under load. The old generation is collected when it has doubled, not quadrupled. And nothing is allocated
 * there directly: V8 would take spans for long-lived, since they wait for their batch.
 *
 * Call it once the listeners are up. On the command line these flags would make V8 reject the code cache of Node's own modules, and
 * compiling those takes a third of the start. V8 reads both at each collection, so they may be set late.
 */
export function tuneHeap(): void {
  if (!IS_NODE) return;
  const v8 = process.getBuiltinModule('node:v8');
  v8.setFlagsFromString('--heap-growing-percent=100');
  v8.setFlagsFromString('--no-allocation-site-pretenuring');
}
