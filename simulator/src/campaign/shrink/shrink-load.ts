import type { Plan, Step } from '../../swarm/plan.ts';
import type { Search } from './search.ts';

/** Tries the plan without each kind of network fault, and without clock skew and drift. */

export function removeNoise(search: Search): void {
  for (const calm of [{ loss: 0 }, { duplicate: 0 }, { delay: 0, delayMs: 0 }]) {
    search.offer({ ...search.plan, network: { ...search.plan.network, ...calm } });
  }
  for (const calm of [{ wallSkewMs: 0 }, { drift: 0 }]) search.offer(withShape(search.plan, calm));
}

export function fewerClients(search: Search): void {
  fewer(search, {
    count: 'clients',
    indexOf: (step) => (step.kind === 'client' ? step.client : undefined),
    withIndex: (step, client) => (step.kind === 'client' ? { ...step, client } : step),
  });
}

export function fewerKeys(search: Search): void {
  fewer(search, {
    count: 'keys',
    indexOf: (step) => ('key' in step && !('isAtomic' in step) ? step.key : undefined),
    withIndex: (step, key) => ('key' in step ? { ...step, key } : step),
  });
}

/** Something that steps refer to by index, and whose count is in the shape. */
interface Indexed {
  readonly count: 'clients' | 'keys';
  readonly indexOf: (step: Step) => number | undefined;
  readonly withIndex: (step: Step, index: number) => Step;
}

/**
 * Tries keeping only the first few indexes with their steps. Then tries renumbering the indexes in use, or
 * else dropping the unused ones at the end.
 */
function fewer(search: Search, indexed: Indexed): void {
  search.offerFirst(firstFew(search.plan, indexed));
  const { steps } = search.plan;
  const named = [...new Set(steps.flatMap((step) => indexed.indexOf(step) ?? []))].toSorted((a, b) => a - b);
  const renumbered = steps.map((step) => {
    const index = indexed.indexOf(step);
    return index === undefined ? step : indexed.withIndex(step, named.indexOf(index));
  });
  search.offerFirst([
    { ...withShape(search.plan, { [indexed.count]: Math.max(1, named.length) }), steps: renumbered },
    withShape(search.plan, { [indexed.count]: (named.at(-1) ?? 0) + 1 }),
  ]);
}

function* firstFew(plan: Plan, { count, indexOf }: Indexed): Iterable<Plan> {
  for (let few = 1; few < plan.shape[count]; few *= 2) {
    const steps = plan.steps.filter((step) => (indexOf(step) ?? 0) < few);
    yield { ...withShape(plan, { [count]: few }), steps };
  }
}

function withShape(plan: Plan, changes: Partial<Plan['shape']>): Plan {
  return { ...plan, shape: { ...plan.shape, ...changes } };
}
