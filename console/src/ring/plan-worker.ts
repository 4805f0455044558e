import { planChange, type PlanRequest } from './plan.ts';

addEventListener('message', ({ data }: MessageEvent<PlanRequest>) => postMessage(planChange(data)));
