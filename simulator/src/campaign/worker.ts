import { drawPlan } from '../swarm/draw-plan.ts';
import { runPlan } from '../swarm/run-plan.ts';
import { runSeed } from './seed-result.ts';
import { serve } from './serve.ts';

/** The entry point of a campaign's worker process; `worker-process.ts` is the other end. */
serve((seed) => runSeed(seed, drawPlan, runPlan));
