import { allowedHosts } from '@circlet/shared/config/allowed-hosts.ts';
import { OptionError } from '@circlet/shared/config/options.ts';
import { InvalidArgumentError, Option } from 'commander';

/** Parses a command line argument as a pod would parse its option. */
export function parsed<T>(option: { parse(given: string): T }, given: string): T {
  try {
    return option.parse(given);
  } catch (error) {
    throw error instanceof OptionError ? new InvalidArgumentError(error.message) : error;
  }
}

export function allowedHostsOption(): Option {
  return new Option(
    '--allowed-hosts <names>',
    'host names to respond to besides localhost and IP addresses, separated by commas',
  )
    .env('CIRCLET_ALLOWED_HOSTS')
    .argParser((given) => parsed(allowedHosts, given));
}
