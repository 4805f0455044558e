import { IS_NODE } from './other-runtimes.ts';

/**
 * Keeps the heap small under load. The old generation is collected when it has doubled, not quadrupled.
 * Pretenuring is off, because V8 would treat spans as long-lived while they wait for export.
 *
 * Call it once the listeners are up. On the command line, these flags would make V8 reject the code cache of
 * Node's own modules, whose compilation takes a third of the startup time. V8 reads both flags at each
 * collection, so they can be set late.
 */
export function tuneHeap(): void {
  if (!IS_NODE) return;
  const v8 = process.getBuiltinModule('node:v8');
  v8.setFlagsFromString('--heap-growing-percent=100');
  v8.setFlagsFromString('--no-allocation-site-pretenuring');
}
