import { writeSync } from 'node:fs';
import type { Violation } from '../checks/violation.ts';
import { drawPlan } from '../swarm/draw-plan.ts';
import { runPlan } from '../swarm/run-plan.ts';

/**
 * The result of a trial process, which `main.ts` starts. `trial.ts SECONDS [FIRST...]` runs seeds until one fails or the
 * CPU budget is spent, and `trial.ts --seed SEED` runs only that seed.
 */
export interface Trial {
  readonly seeds: number;
  /** The seed that failed, or the last one. */
  readonly seed: number;
  readonly cpuSeconds: number;
  /** The first violation, if any. A vacuous or unfinished run does not count. */
  readonly violation: Violation | undefined;
}

const [first, ...given] = process.argv.slice(2);
let seeds = 0;
let seed = 0;
const promising = new Set(given.map(Number));
const hasTime = () => first !== '--seed' && cpuSeconds() < Number(first);
for (const next of promising) if (seeds === 0 || hasTime()) run(next);
for (let next = 1; hasTime(); next++) if (!promising.has(next)) run(next);
end(undefined);

/** Ends at the first violation, because a broken protocol can make the rest of a run very slow. */
function run(next: number): void {
  seeds++;
  seed = next;
  runPlan(drawPlan(seed), { onViolation }).violations.forEach(onViolation);
}

function onViolation(violation: Violation): void {
  if (violation.invariant !== 'vacuous' && violation.invariant !== 'unfinished') end(violation);
}

function end(violation: Violation | undefined): never {
  writeSync(
    process.stdout.fd,
    JSON.stringify({ seeds, seed, violation, cpuSeconds: cpuSeconds() } satisfies Trial),
  );
  process.exit();
}

function cpuSeconds(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1e6;
}
