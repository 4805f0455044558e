import type { Plan, Step } from '../../swarm/plan.ts';
import { podsNamedBy, type Rename, renamePods } from './rename-pods.ts';
import type { Search } from './search.ts';

/**
 * The passes of `minimise.ts` that make the cluster smaller. None leaves fewer members than replicas, or an
 * empty zone: such a cluster cannot be founded, which would be an unrelated failure.
 */

/** The names that `World` gives its coordinators. */
const COORDINATOR_NAMES = ['p', 'q', 'r', 's', 't', 'u'];

export function fewerStoragePods(search: Search): void {
  const { storage, replicas, spares } = search.plan.shape;
  const names = Array.from({ length: storage }, (_, i) => `n${i + 1}`);
  search.offerFirst(withFewer(search.plan, names, replicas + spares, withStorage));
}

export function fewerCoordinators(search: Search): void {
  const names = COORDINATOR_NAMES.slice(0, search.plan.shape.coordinators);
  search.offerFirst(withFewer(search.plan, names, 1, withCoordinators));
}

export function oneZone(search: Search): void {
  search.offer({ ...search.plan, shape: { ...search.plan.shape, zones: 1 } });
}

export function fewerReplicas(search: Search): void {
  const { plan } = search;
  const counts = Array.from({ length: plan.shape.replicas - 1 }, (_, i) => i + 1);
  if (search.offerFirst(counts.map((replicas) => withReplicas(plan, replicas)))) fewerStoragePods(search);
}

/** Yields plans with fewer pods, smallest first, with each way of renaming the pods that steps refer to. */
function* withFewer(
  plan: Plan,
  names: readonly string[],
  min: number,
  resize: (plan: Plan, count: number) => Plan,
): Iterable<Plan> {
  const all = new Set(plan.steps.flatMap(podsNamedBy));
  const named = names.filter((name) => all.has(name));
  for (let count = min; count < names.length; count++) {
    const stay = names.slice(0, count);
    for (const moved of [toFront(named, names), intoGaps(named, stay), new Map<string, string>()]) {
      const rename: Rename = (pod) => {
        const name = moved.get(pod) ?? pod;
        return stay.includes(name) || !names.includes(name) ? name : undefined;
      };
      yield resize({ ...plan, steps: plan.steps.flatMap((step) => renamePods(step, rename)) }, count);
    }
  }
}

/** Renames the pods that steps refer to so that they come first. */
function toFront(named: readonly string[], names: readonly string[]): ReadonlyMap<string, string> {
  return new Map(named.map((pod, i) => [pod, names[i] ?? pod]));
}

/** Gives each removed pod that steps refer to the name of a remaining, unreferenced one. */
function intoGaps(named: readonly string[], stay: readonly string[]): ReadonlyMap<string, string> {
  const gaps = stay.filter((pod) => !named.includes(pod));
  const going = named.filter((pod) => !stay.includes(pod));
  return new Map(going.map((pod) => [pod, gaps.pop() ?? pod]));
}

function withStorage(plan: Plan, storage: number): Plan {
  return { ...plan, shape: { ...plan.shape, storage, zones: Math.min(plan.shape.zones, storage) } };
}

function withCoordinators(plan: Plan, coordinators: number): Plan {
  const steps = plan.steps.map((step) =>
    step.kind === 'fault' ? step : { ...step, via: step.via % coordinators },
  );
  return { ...plan, steps, shape: { ...plan.shape, coordinators } };
}

function withReplicas(plan: Plan, replicas: number): Plan {
  const steps = plan.steps.map((step) => withQuorumWithin(replicas, step));
  return { ...plan, steps, shape: { ...plan.shape, replicas } };
}

function withQuorumWithin(replicas: number, step: Step): Step {
  if (step.kind !== 'client') return step;
  const { r, w, pr, pw, ...rest } = step.quorum;
  const most = (count: number) => Math.min(count, replicas);
  return {
    ...step,
    quorum: {
      ...rest,
      ...(r === undefined ? {} : { r: most(r) }),
      ...(w === undefined ? {} : { w: most(w) }),
      ...(pr === undefined ? {} : { pr: most(pr) }),
      ...(pw === undefined ? {} : { pw: most(pw) }),
    },
  };
}
