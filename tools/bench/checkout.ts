import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { InvalidArgumentError, Option } from 'commander';

/** `--against DIR`. Its value is an absolute path. */
export const againstOption = new Option(
  '--against <dir>',
  'another checkout, with its dependencies installed, to measure too',
).argParser((text) => {
  if (!existsSync(join(text, 'node_modules/@circlet/cluster')))
    throw new InvalidArgumentError('expected a checkout of Circlet in which `npm ci` has run');
  return resolve(text);
});
