import type { PlanRequest, PlanResult } from './plan.ts';

/** Plans on another thread, because the planner would freeze the page for a ring of thousands of vnodes. */
export async function planInWorker(request: PlanRequest, signal: AbortSignal): Promise<PlanResult> {
  const worker = new Worker(new URL('./plan-worker.ts', import.meta.url), { type: 'module' });
  try {
    return await new Promise<PlanResult>((resolve, reject) => {
      worker.addEventListener('message', ({ data }: MessageEvent<PlanResult>) => resolve(data));
      worker.addEventListener('error', ({ message }) =>
        reject(new Error(message || 'The planner did not load.')),
      );
      signal.addEventListener('abort', () => reject(new Error('The preview was cancelled.')));
      worker.postMessage(request, []);
    });
  } finally {
    worker.terminate();
  }
}
