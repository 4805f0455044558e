import type { LogEvent } from '../host/machine.ts';
import { type Environment, envName, type Given, type OptionTable } from './options.ts';

/** A setting that was given but has no effect. Only its name is reported, since its value may be a secret. */
export interface Ignored {
  /** The flag or the variable, as it was given. */
  readonly setting: string;
  readonly why: string;
}

export function ignoredLogEvent({ setting, why }: Ignored): LogEvent {
  return { level: 'warn', event: 'setting_ignored', fields: { setting, why } };
}

/** Returns those of `names` that were given. */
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

/**
 * Variables of the CLI and of the tools that start pods. A shell that has them passes them on to every
 * process.
 */
const TOOL_VARIABLES = /^CIRCLET_(?:URL|ADMIN|TOKEN|TOKEN_FILE|DEBUG|NODE|NATS_SERVER|CHAOS_INSIDE|MUTANT)$/;

/**
 * Returns the CIRCLET_* variables that match none of these options: misspelt, or meant for another program.
 */
export function unknownVariables(
  env: Environment,
  options: readonly string[],
  why: string,
): readonly Ignored[] {
  const known = new Set(options.map(envName));
  return Object.keys(env)
    .filter(
      (name) => name.startsWith('CIRCLET_') && env[name] && !known.has(name) && !TOOL_VARIABLES.test(name),
    )
    .map((setting) => ({ setting, why }));
}
