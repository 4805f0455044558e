import { scratch } from '../src/world/disks/scratch.ts';
import { fakeOutcome, fakePlan } from './fakes.ts';
import { runSeed } from '../src/campaign/seed-result.ts';
import { serve } from '../src/campaign/serve.ts';

/** A fake worker. Some seeds from 1000 on fail, each in a different way, and seeds from 2000 on are slow. */
serve((seed) =>
  runSeed(seed, fakePlan, () => {
    const violation = { invariant: 'I3', atMs: 5, what: `key-1 lost a write of seed ${seed}` } as const;
    if (seed === 1003) return fakeOutcome(seed, [violation, { ...violation, invariant: 'I5' }, violation]);
    if (seed === 1005) throw new Error('an internal error');
    if (seed === 1007) process.abort();
    if (seed === 1009) for (;;);
    if (seed === 1011) return fakeOutcome(seed, [{ ...violation, what: scratch() }]);
    if (seed >= 2000) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 100);
    return fakeOutcome(seed);
  }),
);
