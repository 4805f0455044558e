import { ignoredNatsOptions } from '@circlet/shared/config/cluster-options.ts';
import {
  type Ignored,
  ignoredLogEvent,
  ignoredOf,
  unknownVariables,
} from '@circlet/shared/config/ignored-settings.ts';
import type { LogEvent } from '@circlet/shared/host/machine.ts';
import type { Environment, Given, OptionValues } from '@circlet/shared/config/options.ts';
import { tooFewMembers } from '@circlet/shared/ring/too-few-members.ts';
import type { Topology } from '@circlet/shared/ring/topology.ts';
import { restoreOnlyOptions, storageOptions } from './options.ts';

type Options = OptionValues<typeof storageOptions>;
type GivenOptions = Given<typeof storageOptions>;

/** The manifests give these to both roles, in one ConfigMap. */
const SHARED_WITH_COORDINATORS = ['oidcIssuer', 'oidcAudience', 'oidcRolesClaim', 'oidcJwks'];

/** Returns the settings that are evidently without effect from the options alone. */
export function ignoredAtStart(options: Options, given: GivenOptions, env: Environment): readonly Ignored[] {
  const known = [...Object.keys({ ...storageOptions, ...restoreOnlyOptions }), ...SHARED_WITH_COORDINATORS];
  const ignored = [
    ...unknownVariables(env, known, 'a storage node has no such setting: see --help'),
    ...ignoredNatsOptions(options, given),
  ];
  if (options.engine === 'memory') {
    const unused = [
      'dataDir',
      'cacheKib',
      'diskIops',
      'backupDir',
      'backupUrl',
      'backupEveryHours',
      'backupKeep',
    ] as const;
    ignored.push(
      ...ignoredOf(given, unused, 'the memory engine writes nothing to disk, and makes no backups'),
    );
  } else if (options.backupDir === '' && options.backupUrl === '')
    ignored.push(
      ...ignoredOf(
        given,
        ['backupEveryHours', 'backupKeep'],
        'without --backup-dir or --backup-url no backup is made',
      ),
    );
  if (options.antiEntropySeconds === 0) {
    const why = '--anti-entropy-seconds 0 turns repair, scrub and reap rounds off';
    ignored.push(...ignoredOf(given, ['repairKibPerSecond', 'scrubRowsPerSecond', 'reapSeconds'], why));
  }
  return ignored;
}

/**
 * Returns warnings about settings that the node's first topology overrides, and about having too few members.
 */
export function topologyWarnings(
  options: Options,
  given: GivenOptions,
  topology: Topology,
): readonly LogEvent[] {
  const { replicas, owners, members } = topology;
  const ignored: Ignored[] = [];
  const overruled = (name: keyof Options, actual: string | number, why: string) => {
    if (options[name] !== actual) ignored.push(...ignoredOf(given, [name], why));
  };
  overruled(
    'replicas',
    replicas,
    `the cluster has N=${replicas}: remove this setting, or a restored cluster takes its N from here. Only "circlet cluster plan replicas" changes N`,
  );
  overruled(
    'vnodes',
    owners.length,
    `the cluster was created with --vnodes ${owners.length}, and keeps that`,
  );
  const self = members.find(({ name }) => name === options.name);
  if (self !== undefined) {
    const change = 'change it with "circlet cluster"';
    overruled('weight', self.weight, `this node is a member with weight ${self.weight}: ${change}`);
    // With --joins-by-itself, the cluster adopts the node's zone instead.
    if (!options.joinsByItself) overruled('zone', self.zone, `this node is a member in zone ${self.zone}`);
  }
  const warnings = ignored.map(ignoredLogEvent);
  const why = tooFewMembers(members.length, replicas);
  if (why !== undefined) warnings.push({ level: 'warn', event: 'too_few_members', fields: { why } });
  return warnings;
}
