import { markdownTable } from '../docs/markdown-table.ts';
import { runLabelled } from './run-labelled.ts';

export interface Step {
  readonly name: string;
  /** By default, the npm script of the step's name. */
  readonly command?: readonly string[];
  /** Follows the name in the table. */
  readonly note?: string;
  /** The result to show if the command exits with 2. Without it, that exit code is a failure like any other. */
  readonly ifUndecided?: string;
}

/** Lanes run side by side, and the steps of a lane in turn. */
export type Stage = readonly (readonly Step[])[];

const [PASSED, FAILED] = ['passed', 'FAILED'];

/**
 * Runs the stages in turn. A failure stops no other step. Returns a table of results and times, and an exit code:
 * 1 if a step failed, and otherwise 2 if one was undecided.
 */
export async function runSteps(
  stages: readonly Stage[],
  env: NodeJS.ProcessEnv,
): Promise<{ readonly table: string; readonly exitCode: 0 | 1 | 2 }> {
  const beganMs = performance.now();
  const rows: [step: string, result: string, minutes: string][] = [];
  const runLane = async (lane: readonly Step[]): Promise<void> => {
    for (const step of lane) {
      const stepBeganMs = performance.now();
      rows.push([step.name + (step.note ?? ''), await resultOf(step, env), minutesSince(stepBeganMs)]);
    }
  };
  for (const stage of stages) await Promise.all(stage.map(runLane));

  const table = markdownTable(['Step', 'Result', 'Minutes'], [...rows, ['total', '', minutesSince(beganMs)]]);
  const results = rows.map(([, result]) => result);
  if (results.includes(FAILED)) return { table, exitCode: 1 };
  return { table, exitCode: results.every((result) => result === PASSED) ? 0 : 2 };
}

async function resultOf(step: Step, env: NodeJS.ProcessEnv): Promise<string> {
  const { name, command = ['npm', 'run', name], ifUndecided = FAILED } = step;
  process.stdout.write(`[${name}] ${command.join(' ')}\n`);
  const status = await runLabelled(`[${name}] `, command, env);
  const failure = status === 2 ? ifUndecided : FAILED;
  const result = status === 0 ? PASSED : failure;
  process.stdout.write(`[${name}] ${result}\n`);
  return result;
}

function minutesSince(beganMs: number): string {
  return ((performance.now() - beganMs) / 60_000).toFixed(1);
}
