import type { OperationEnv } from '../rpc/operation.ts';

/**
 * Returns the members that hold hints for the owners, according to the owners' replies (`named`) or their own
 * heartbeats, unless those hints are all for other vnodes (rule 7). A holder may have become an owner since.
 */
export function hintHolders(env: OperationEnv, vnode: number, named: readonly string[]): readonly string[] {
  // A transition replica is normally not read, but it may hold a hint from its time as a fallback.
  const { owners, fallbacks, transitionReplicas } = env.preferences(vnode);
  const holdsHints = (name: string | undefined): name is string =>
    name !== undefined &&
    (named.includes(name) ||
      env.node(name).status.lastReport?.hintsHeld.some(({ target }) => owners.includes(target)) === true);
  const holders = [...owners, ...fallbacks, ...transitionReplicas].filter(holdsHints);
  if (holders.length === 0) return holders;
  const likely = likelyHolders(env, vnode);
  return holders.filter(
    (name) => env.node(name).status.hintedVnodes?.has(vnode) !== false || likely.includes(name),
  );
}

/**
 * Returns the fallbacks that get new hints, now or once they are all back. Hint offers and heartbeats reveal a hint
 * only up to a second later.
 */
export function likelyHolders(env: OperationEnv, vnode: number): readonly string[] {
  const { owners, fallbacks } = env.preferences(vnode);
  const writable = fallbacks.filter((name) => env.node(name).isWritable(env.nowMs));
  return [...fallbacks.slice(0, owners.length), ...writable.slice(0, owners.length)];
}
