import type { Outcome } from '../../swarm/outcome.ts';
import type { Plan } from '../../swarm/plan.ts';
import { Search } from './search.ts';
import { fewerCoordinators, fewerReplicas, fewerStoragePods, oneZone } from './shrink-cluster.ts';
import { fewerClients, fewerKeys, removeNoise } from './shrink-load.ts';
import { dropAfterViolation, dropFaults, dropSteps, endEarlier, simplifySteps } from './shrink-steps.ts';

export interface MinimiseOptions {
  readonly maxRuns: number;
  /** Receives a line for each pass. */
  readonly progress?: (line: string) => void;
}

export interface Minimised {
  readonly plan: Plan;
  readonly outcome: Outcome;
  readonly runs: number;
}

/**
 * The cheap and large reductions come first. Steps are reduced again at the end, because a smaller cluster
 * may need fewer.
 */
const PASSES: readonly (readonly [name: string, pass: (search: Search) => void])[] = [
  ['steps after the violation', dropAfterViolation],
  ['kinds of faults', dropFaults],
  ['network and clocks', removeNoise],
  ['steps', dropSteps],
  ['end', endEarlier],
  ['clients', fewerClients],
  ['keys', fewerKeys],
  ['storage nodes', fewerStoragePods],
  ['coordinators', fewerCoordinators],
  ['zones', oneZone],
  ['replicas', fewerReplicas],
  ['simpler steps', simplifySteps],
  ['steps', dropSteps],
  ['end', endEarlier],
];

/**
 * Shrinks a failing plan for as long as it violates the invariant of its first violation. The returned plan
 * has been run and fails, even if `maxRuns` ended the search early. Always makes at least one run, and throws
 * if the plan passes.
 */
export function minimise(plan: Plan, run: (plan: Plan) => Outcome, options: MinimiseOptions): Minimised {
  const search = new Search(plan, run, options.maxRuns);
  for (const [name, pass] of PASSES) {
    const runs = search.runs;
    pass(search);
    if (search.runs > runs) options.progress?.(`${search.runs} runs, ${name}: ${sizeOf(search.plan)}`);
  }
  return { plan: search.plan, outcome: search.outcome, runs: search.runs };
}

function sizeOf({ steps, shape }: Plan): string {
  const faults = steps.filter(({ kind }) => kind === 'fault').length;
  return (
    `${steps.length - faults} operations, ${faults} faults, ${shape.storage} storage nodes, ` +
    `${shape.coordinators} coordinators, ${shape.clients} clients, ${shape.keys} keys`
  );
}
