import type { Outcome } from '../swarm/outcome.ts';
import type { Plan } from '../swarm/plan.ts';
import { minimise } from './shrink/minimise.ts';
import { writePlan } from './plan-file.ts';
import { outcomeLines, planLines } from './report.ts';

export type RunPlan = (plan: Plan, options?: { story?: (line: string) => void; isPart?: boolean }) => Outcome;

export interface OneRunOptions {
  readonly story: boolean;
  /** Whether the plan was shrunk from another one, in which case it may be vacuous. */
  readonly isPart: boolean;
  /** The most runs that shrinking may take; undefined to skip shrinking. */
  readonly minimiseRuns: number | undefined;
  /** Where the shrunk plan is written. */
  readonly failureFile: string;
  readonly print: (line: string) => void;
  readonly progress: (line: string) => void;
}

/** Runs a plan, prints it and its outcome, and shrinks it if it fails. Returns whether it passed. */
export function oneRun(plan: Plan, runPlan: RunPlan, options: OneRunOptions): boolean {
  const { print, minimiseRuns } = options;
  const outcome = runAndPrint(plan, runPlan, print, {
    story: options.story && minimiseRuns === undefined,
    isPart: options.isPart,
  });
  const passed = outcome.violations.length === 0;
  if (minimiseRuns === undefined) return passed;
  if (passed) print('The plan passes, so there is nothing to shrink.');
  else if (outcome.violations.every(({ invariant }) => invariant === 'vacuous'))
    print('The plan is only vacuous, so there is nothing to shrink.');
  else shrink(plan, runPlan, { ...options, minimiseRuns });
  return passed;
}

function runAndPrint(
  plan: Plan,
  runPlan: RunPlan,
  print: (line: string) => void,
  { story, isPart }: { readonly story: boolean; readonly isPart: boolean },
): Outcome {
  planLines(plan).forEach(print);
  if (story)
    print('names       n1, n2... are nodes; p, q, r coordinators; c1, c2... clients; w0, w1... writes');
  const outcome = runPlan(plan, { isPart, ...(story && { story: print }) });
  outcomeLines(outcome).forEach(print);
  return outcome;
}

function shrink(
  plan: Plan,
  runPlan: RunPlan,
  options: OneRunOptions & { readonly minimiseRuns: number },
): void {
  const { print, progress, failureFile, minimiseRuns } = options;
  const small = minimise(plan, (smaller) => runPlan(smaller, { isPart: true }), {
    maxRuns: minimiseRuns,
    progress,
  });
  print(`\nShrunk in ${small.runs} runs to:`);
  runAndPrint(small.plan, runPlan, print, { story: true, isPart: true });
  writePlan(failureFile, small.plan);
  print(`\n  npm run sim -- --plan ${failureFile} --story`);
}
