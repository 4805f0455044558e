#!/usr/bin/env -S node --max-semi-space-size=8 --heap-growing-percent=100 --no-allocation-site-pretenuring
// A coordinator's garbage dies young. A nursery of 8 MiB is large enough for most requests to be over before it is swept
// (4 cost 10 µs a put more, 16 no less), and what outlives it is swept when the heap has doubled, not quadrupled: 188 MB at
// most after 550,000 operations of 64 clients without a compile cache, where 16 took 210. And nothing is born old: V8
// would take spans for long-lived, since they wait for their batch. Flags can only be given when Node starts.
import { requireNode } from '../../shared/bin/require-node.mjs';

requireNode();
await import('../src/main.ts');
