import { coordinatorOptions } from '@circlet/coordinator/options.ts';
import { unknownVariables } from '@circlet/shared/config/ignored-settings.ts';
import type { Environment } from '@circlet/shared/config/options.ts';
import { tooFewMembers } from '@circlet/shared/ring/too-few-members.ts';
import { storageOptions } from '@circlet/storage/options.ts';
import type { ActualShape } from './actual-shape.ts';
import type { Layout } from './layout.ts';

/** Warnings about flags and variables that `cluster up` cannot honour. */

/** The supervisor sets these for each pod. All other options reach the pods through its environment. */
const OVERRIDDEN = new Set([
  'name',
  'cluster',
  'secretsFile',
  'natsServers',
  'insecureDev',
  'port',
  'adminListen',
  'metricsPort',
  'dataDir',
  'zone',
  'backupDir',
  'backupEveryHours',
  'initialMembers',
  'vnodes',
  'replicas',
]);

export function environmentWarnings(env: Environment): readonly string[] {
  const options = Object.keys({ ...storageOptions, ...coordinatorOptions });
  const passedOn = options.filter((name) => !OVERRIDDEN.has(name));
  const why = '"cluster up" sets it itself, or no process has such a setting; see "cluster up --help"';
  return unknownVariables(env, passedOn, why).map(({ setting }) => `${setting} is ignored: ${why}.`);
}

/**
 * Compares the flags with the cluster that already exists on disk. `isGiven` returns whether a flag was on
 * the command line.
 */
export function shapeWarnings(
  { shape, storage, added }: Pick<Layout, 'shape' | 'storage' | 'added'>,
  { replicas, vnodes, members }: ActualShape,
  isGiven: (flag: string) => boolean,
): readonly string[] {
  const warnings: string[] = [];
  const actual = { replicas, vnodes, zones: new Set(members.map(({ zone }) => zone)).size };
  for (const flag of ['replicas', 'vnodes', 'zones'] as const) {
    if (!isGiven(flag) || shape[flag] === actual[flag]) continue;
    const advice =
      flag === 'replicas'
        ? ` Pass --replicas ${replicas}, or change N with "circlet cluster plan replicas".`
        : '';
    warnings.push(
      `--${flag} ${shape[flag]} is ignored: the cluster in ${shape.dataDir} has ${actual[flag]}, and a restart does not change that.${advice}`,
    );
  }
  const absent = members.filter(({ name }) => !isIn([...storage, ...added], name)).map(({ name }) => name);
  if (absent.length > 0)
    warnings.push(
      `--storage ${shape.storage} does not start these members, which are down: ${absent.join(', ')}.`,
    );
  const outside = storage.filter(({ name }) => !isIn(members, name)).map(({ name }) => name);
  if (outside.length > 0) {
    warnings.push(
      `--storage ${shape.storage} starts nodes that are not members, and serve only once you join them with "circlet cluster": ${outside.join(', ')}.`,
    );
  }
  const tooFew = tooFewMembers(members.length, replicas);
  return tooFew === undefined ? warnings : [...warnings, tooFew];
}

function isIn(pods: readonly { readonly name: string }[], name: string): boolean {
  return pods.some((pod) => pod.name === name);
}
