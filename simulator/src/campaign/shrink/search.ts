import { createHash } from 'node:crypto';
import type { Invariant } from '../../checks/violation.ts';
import type { Outcome } from '../../swarm/outcome.ts';
import type { Plan, Step } from '../../swarm/plan.ts';

/**
 * The state of a shrinking search: the smallest plan so far that violates the invariant. Each pass offers it
 * smaller ones.
 */
export class Search {
  readonly invariant: Invariant;
  plan: Plan;
  outcome: Outcome;
  runs = 1;
  private readonly run: (plan: Plan) => Outcome;
  private readonly maxRuns: number;
  /** Digests of the plans that were run, so that none is run twice. */
  private readonly tried: Set<string>;

  constructor(plan: Plan, run: (plan: Plan) => Outcome, maxRuns: number) {
    this.run = run;
    this.maxRuns = maxRuns;
    this.plan = plan;
    this.tried = new Set([digest(plan)]);
    this.outcome = run(plan);
    const [first] = this.outcome.violations;
    if (first === undefined) {
      throw new Error(`The plan of seed ${plan.seed} violates nothing, so there is nothing to shrink.`);
    }
    this.invariant = first.invariant;
  }

  /** Runs the plan and keeps it if it violates the same invariant. Returns whether it was kept. */
  offer(plan: Plan): boolean {
    if (this.runs >= this.maxRuns) return false;
    const planDigest = digest(plan);
    if (this.tried.has(planDigest)) return false;
    this.tried.add(planDigest);
    this.runs++;
    const outcome = this.run(plan);
    if (!outcome.violations.some(({ invariant }) => invariant === this.invariant)) return false;
    this.plan = plan;
    this.outcome = outcome;
    return true;
  }

  /** Keeps the first of these plans that violates the same invariant. */
  offerFirst(plans: Iterable<Plan>): boolean {
    for (const plan of plans) if (this.offer(plan)) return true;
    return false;
  }

  offerSteps(steps: readonly Step[]): boolean {
    return this.offer({ ...this.plan, steps });
  }
}

function digest(plan: Plan): string {
  return createHash('sha1').update(JSON.stringify(plan)).digest('hex');
}
