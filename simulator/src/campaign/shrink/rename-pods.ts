import type { FaultStep, Step } from '../../swarm/plan.ts';

/** Returns the new name of a pod, or undefined if the pod was removed. */
export type Rename = (pod: string) => string | undefined;

export function podsNamedBy(step: Step): readonly string[] {
  if (step.kind !== 'fault') return [];
  if (step.fault === 'change') return [...step.names, step.pod];
  if ('pod' in step) return [step.pod];
  if ('left' in step) return [...step.left, ...step.right];
  return 'from' in step ? [step.from, step.to] : [];
}

/** Returns the step with its pods renamed, or no step if it needs a pod that was removed. */
export function renamePods(step: Step, rename: Rename): readonly Step[] {
  return step.kind === 'fault' ? renameInFault(step, rename) : [step];
}

function renameInFault(step: FaultStep, rename: Rename): readonly Step[] {
  if (step.fault === 'change') return renameInChange(step, rename);
  if ('pod' in step) {
    const pod = rename(step.pod);
    return pod === undefined ? [] : [{ ...step, pod }];
  }
  if ('left' in step) {
    const left = step.left.flatMap((pod) => rename(pod) ?? []);
    const right = step.right.flatMap((pod) => rename(pod) ?? []);
    return left.length === 0 || right.length === 0 ? [] : [{ ...step, left, right }];
  }
  if ('from' in step) {
    const from = rename(step.from);
    const to = rename(step.to);
    return from === undefined || to === undefined ? [] : [{ ...step, from, to }];
  }
  return [step];
}

/** A join or leave needs at least one of its pods, and a replacement needs both. */
function renameInChange(step: Extract<FaultStep, { fault: 'change' }>, rename: Rename): readonly Step[] {
  const pod = rename(step.pod);
  const names = step.names.flatMap((name) => rename(name) ?? []);
  const fewest = step.verb === 'replace' ? 2 : Math.min(1, step.names.length);
  return pod === undefined || names.length < fewest ? [] : [{ ...step, pod, names }];
}
