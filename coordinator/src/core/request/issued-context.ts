import type { Context } from '@circlet/shared/causality/context.ts';

/** Returns the context as a client receives it: with the epoch and generation of its issue (rule 9). */
export function issuedIn(context: Context, epoch: number, generation: string): Context {
  const { history, writes, superseded, truncated } = context;
  return { history, writes, superseded, epoch, generation, truncated };
}
