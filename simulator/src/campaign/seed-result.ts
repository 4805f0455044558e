import type { Invariant, Violation } from '../checks/violation.ts';
import type { Outcome } from '../swarm/outcome.ts';
import type { Plan } from '../swarm/plan.ts';

/** The result of one seed, as a worker reports it. */
export interface SeedResult {
  readonly seed: number;
  readonly cpuMs: number;
  readonly virtualMs: number;
  readonly operations: number;
  readonly succeeded: number;
  readonly faults: Readonly<Record<string, number>>;
  readonly answered: Readonly<Record<string, number>>;
  /** Undefined if the run never reached convergence. */
  readonly convergedMs: number | undefined;
  readonly excusedByUnknown: number;
  readonly atomicKeys?: Readonly<Record<string, number>>;
  /** The first violation of each invariant, in order. One bug often violates an invariant a hundred times. */
  readonly violations: readonly { readonly invariant: Invariant; readonly what: string }[];
}

/** Runs one seed. Never throws: an exception is reported as a violation, and the worker continues. */
export function runSeed(
  seed: number,
  drawPlan: (seed: number) => Plan,
  runPlan: (plan: Plan) => Outcome,
): SeedResult {
  const before = process.cpuUsage();
  const cpuMs = () => {
    const { user, system } = process.cpuUsage(before);
    return (user + system) / 1000;
  };
  try {
    const outcome = runPlan(drawPlan(seed));
    return { ...resultOf(outcome), seed, cpuMs: cpuMs() };
  } catch (error) {
    return { ...brokenSeed(seed, error instanceof Error ? error.message : String(error)), cpuMs: cpuMs() };
  }
}

/** Returns the result of a seed that ended without an outcome. */
export function brokenSeed(seed: number, what: string): SeedResult {
  return {
    seed,
    cpuMs: 0,
    virtualMs: 0,
    operations: 0,
    succeeded: 0,
    faults: {},
    answered: {},
    convergedMs: undefined,
    excusedByUnknown: 0,
    violations: [{ invariant: 'sound', what }],
  };
}

function resultOf(outcome: Outcome): Omit<SeedResult, 'seed' | 'cpuMs'> {
  const { virtualMs, operations, succeeded, faults, answered, convergedMs, excusedByUnknown } = outcome;
  return {
    virtualMs,
    operations,
    succeeded,
    faults,
    answered,
    excusedByUnknown,
    ...(outcome.atomicKeys && { atomicKeys: outcome.atomicKeys }),
    convergedMs: Number.isFinite(convergedMs) ? convergedMs : undefined,
    violations: firstsOf(outcome.violations),
  };
}

function firstsOf(violations: readonly Violation[]): SeedResult['violations'] {
  const firsts = new Map<Invariant, string>();
  for (const { invariant, what } of violations) if (!firsts.has(invariant)) firsts.set(invariant, what);
  return [...firsts].map(([invariant, what]) => ({ invariant, what }));
}
