import type { Outcome } from '../swarm/outcome.ts';
import type { Plan } from '../swarm/plan.ts';
import { hoursPerCpuMinute } from './counts.ts';
import { count, hours, quantile, rough, seconds } from './format.ts';

/** Enough plans for a stable result, although their faults differ. */
const PLANS = 20;
/**
 * Warm-up runs. They take up to twice as long because of JIT compilation, which is negligible in a campaign
 * of hours.
 */
const WARMUP_PLANS = 8;
/**
 * The required simulated hours per CPU-minute. Below this, campaigns of thousands of simulated hours become
 * impractical.
 */
export const HOURS_MIN = 4;

/**
 * Measures simulated hours per CPU-minute, including garbage collection, over a fixed set of plans. Returns
 * whether the rate is high enough and every plan passed.
 */
export function bench(
  benchPlan: (seed: number) => Plan,
  runPlan: (plan: Plan) => Outcome,
  print: (line: string) => void,
): boolean {
  for (let seed = 1; seed <= WARMUP_PLANS; seed++) runPlan(benchPlan(seed));
  const measured = Array.from({ length: PLANS }, (_, i) => measure(benchPlan(i + 1), runPlan));
  const sum = (valueOf: (run: Measured) => number) =>
    measured.reduce((total, run) => total + valueOf(run), 0);
  const virtualMs = sum(({ outcome }) => outcome.virtualMs);
  const cpuMs = sum((run) => run.cpuMs);
  const operations = sum(({ outcome }) => outcome.operations);
  const rates = measured.map((run) =>
    hoursPerCpuMinute({ virtualMs: run.outcome.virtualMs, cpuMs: run.cpuMs }),
  );
  print(`${PLANS} plans, ${hours(virtualMs)} simulated hours, ${seconds(cpuMs)} of CPU`);
  print(`${count(operations)} operations, ${rough(operations / (virtualMs / 1000))} per simulated second`);
  print(
    `plans from ${rough(quantile(rates, 0) ?? 0)} to ${rough(quantile(rates, 1) ?? 0)}, median ${rough(quantile(rates, 0.5) ?? 0)}`,
  );
  const rate = hoursPerCpuMinute({ virtualMs, cpuMs });
  print(`${rough(rate)} simulated cluster-hours per CPU-minute`);
  const isEnough = rate >= HOURS_MIN;
  if (!isEnough)
    print(
      `This is too slow: the minimum is ${HOURS_MIN}. If the machine is busy with other work, measure again.`,
    );
  return printFailures(measured, print) && isEnough;
}

interface Measured {
  readonly outcome: Outcome;
  readonly cpuMs: number;
}

function measure(plan: Plan, runPlan: (plan: Plan) => Outcome): Measured {
  const before = process.cpuUsage();
  const outcome = runPlan(plan);
  const { user, system } = process.cpuUsage(before);
  return { outcome, cpuMs: (user + system) / 1000 };
}

/** Reports failed plans. A failed run may have stopped early, which invalidates the measurement. */
function printFailures(measured: readonly Measured[], print: (line: string) => void): boolean {
  const failed = measured.filter(({ outcome }) => outcome.violations.length > 0);
  for (const { outcome } of failed) {
    const [first] = outcome.violations;
    print(
      `bench plan ${outcome.seed} violates ${first?.invariant}, so the result is invalid: ${first?.what}`,
    );
  }
  return failed.length === 0;
}
