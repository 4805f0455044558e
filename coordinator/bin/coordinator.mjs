#!/usr/bin/env -S node --max-semi-space-size=8
// A coordinator's garbage dies young. A nursery of 8 MiB is large enough for most requests to be over before it is swept
// (4 cost 10 µs a put more, 16 no less). Its size can only be given when Node starts; src/node/heap.ts sets the other flags.
import { requireNode } from '../../shared/bin/require-node.mjs';

requireNode();
await import('../src/main.ts');
