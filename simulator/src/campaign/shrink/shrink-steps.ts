import type { ClientStep, Plan, Step } from '../../swarm/plan.ts';
import { ddmin } from './ddmin.ts';
import type { Search } from './search.ts';

/** The passes of `minimise.ts` that remove and simplify steps. */

/** Removes the steps after the violation, which cannot have caused it. */
export function dropAfterViolation(search: Search): void {
  const atMs = search.outcome.violations.find(({ invariant }) => invariant === search.invariant)?.atMs ?? 0;
  const truncated = { ...search.plan, steps: search.plan.steps.filter((step) => step.atMs <= atMs) };
  search.offerFirst([...shorter(truncated), truncated]);
}

export function dropFaults(search: Search): void {
  if (search.offerSteps(search.plan.steps.filter(({ kind }) => kind !== 'fault'))) return;
  const names = new Set(search.plan.steps.flatMap((step) => (step.kind === 'fault' ? [step.fault] : [])));
  for (const name of names) {
    search.offerSteps(search.plan.steps.filter((step) => step.kind !== 'fault' || step.fault !== name));
  }
}

/**
 * Removes faults first, because a run with fewer faults is easier to explain than one with fewer operations.
 */
export function dropSteps(search: Search): void {
  const { steps } = search.plan;
  const faults = steps.filter(({ kind }) => kind === 'fault');
  ddmin(faults, (kept) =>
    search.offerSteps(steps.filter((step) => step.kind !== 'fault' || kept.includes(step))),
  );
  ddmin(search.plan.steps, (kept) => search.offerSteps(kept));
}

/** Ends the run earlier: just after the last step begins, or else when every step has ended. */
export function endEarlier(search: Search): void {
  search.offerFirst(shorter(search.plan));
}

function shorter(plan: Plan): readonly Plan[] {
  const begunMs = Math.max(0, ...plan.steps.map(({ atMs }) => atMs)) + 1;
  const overMs = Math.max(0, ...plan.steps.map(overAtMs)) + 1;
  return [begunMs, overMs].filter((ms) => ms < plan.busyMs).map((busyMs) => ({ ...plan, busyMs }));
}

function overAtMs(step: Step): number {
  if (step.kind === 'fault' || step.kind === 'watch') return step.atMs + step.forMs;
  const { timeoutMs } = step.kind === 'client' ? step.quorum : step;
  return step.atMs + timeoutMs * (step.retries + 1) + (step.repeatMs ?? 0);
}

const SIMPLER: readonly ((step: ClientStep) => ClientStep)[] = [
  (step) => ({ ...step, condition: undefined }),
  (step) => ({ ...step, returnValue: false }),
  (step) => ({ ...step, repeatMs: undefined }),
  (step) => ({ ...step, retries: 0, repeatMs: undefined }),
  (step) => ({ ...step, bytes: 0 }),
  (step) => ({ ...step, session: false }),
  (step) => ({ ...step, tampered: false }),
  withoutBatch,
];

/** Takes the step out of its batch. */
function withoutBatch(step: ClientStep): ClientStep {
  const { batch: _, ...others } = step;
  return others;
}

/** Tries each simplification on all steps at once, or else on one step at a time. */
export function simplifySteps(search: Search): void {
  for (const simpler of SIMPLER) {
    const simplified = (step: Step) => (step.kind === 'client' ? simpler(step) : step);
    if (search.offerSteps(search.plan.steps.map(simplified))) continue;
    for (const [i] of search.plan.steps.entries()) {
      search.offerSteps(search.plan.steps.map((step, j) => (i === j ? simplified(step) : step)));
    }
  }
}
