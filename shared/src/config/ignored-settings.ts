import type { LogEvent } from '../host/machine.ts';
import { type Environment, envName, type Given, type OptionTable } from './options.ts';

/** A setting that was given and has no effect. It is named, and its value is not: that may be a secret. */
export interface Ignored {
  /** The flag or the variable, as it was given. */
  readonly setting: string;
  readonly why: string;
}

export function ignoredNotice({ setting, why }: Ignored): LogEvent {
  return { level: 'warn', event: 'setting_ignored', fields: { setting, why } };
}

/** Those of `names` that were given. */
export function ignoredOf<T extends OptionTable>(
  given: Given<T>,
  names: readonly (keyof T)[],
  why: string,
): readonly Ignored[] {
  return names.flatMap((name) => {
    const setting = given.get(name);
    return setting === undefined ? [] : [{ setting, why }];
  });
}

/** Read by the command line, or by the tools that start pods: a shell that has them passes them on to every process. */
const OF_TOOLS = /^CIRCLET_(?:URL|ADMIN|TOKEN|TOKEN_FILE|DEBUG|NODE|NATS_SERVER|CHAOS_INSIDE|MUTANT)$/;

/** The CIRCLET_* variables that are set and belong to none of these options: misspelt, or meant for another program. */
export function unknownVariables(
  env: Environment,
  options: readonly string[],
  why: string,
): readonly Ignored[] {
  const known = new Set(options.map(envName));
  return Object.keys(env)
    .filter((name) => name.startsWith('CIRCLET_') && env[name] && !known.has(name) && !OF_TOOLS.test(name))
    .map((setting) => ({ setting, why }));
}
