import { expect, it } from 'vitest';
import { BufferCollector } from './buffer-collector.ts';

const MIB = 1024 * 1024;

/** Serves bodies of 1 MiB, each of which leaves one buffer behind. `isLive` buffers survive a collection. */
function serve(bodies: number, { isLive = false, freedByV8Every = Number.POSITIVE_INFINITY } = {}) {
  const heap = { bytes: 0, peakBytes: 0, collections: 0 };
  const collector = new BufferCollector({
    bufferBytes: () => heap.bytes,
    collectNursery: () => {
      heap.collections++;
      if (!isLive) heap.bytes = 0;
    },
  });
  for (let n = 1; n <= bodies; n++) {
    heap.bytes += MIB;
    heap.peakBytes = Math.max(heap.peakBytes, heap.bytes);
    collector.onBodyBytes(MIB);
    if (n % freedByV8Every === 0) heap.bytes = 0;
  }
  return heap;
}

it('dead buffers are collected before they exceed 16 MiB', () => {
  expect(serve(200).peakBytes).toBeLessThanOrEqual(16 * MIB);
});

it('buffers that stay alive cause a collection only as they grow, not with every body', () => {
  expect(serve(200, { isLive: true }).collections).toBeLessThan(20);
});

it('no collection is forced while V8 frees the buffers often enough itself', () => {
  expect(serve(200, { freedByV8Every: 10 }).collections).toBe(0);
});
