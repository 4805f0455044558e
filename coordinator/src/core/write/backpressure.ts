import type { OperationEnv } from '../rpc/operation.ts';

/**
 * Returns whether a write would have to wait for an owner that has too many writes queued. It must be refused before
 * a lead applies it, because a 429 promises that nothing was written.
 */
export function needsBusyOwner(env: OperationEnv, owners: readonly string[], w: number): boolean {
  let busy = 0;
  let free = 0;
  for (const name of owners) {
    const view = env.node(name);
    if (view.isHung || !view.isWritable(env.nowMs)) continue;
    if (view.writeWindow.isFull(env.nowMs)) busy++;
    else free++;
  }
  const isRefused = busy > 0 && free < w;
  if (isRefused) env.count('write_window_full');
  return isRefused;
}
