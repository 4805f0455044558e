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

/** This checkout, and that of `--against`. */
export function checkoutsOf({ against }: { against?: string }): readonly { name: string; root?: string }[] {
  return [{ name: 'circlet' }, ...(against === undefined ? [] : [{ name: 'other', root: against }])];
}

/** Parses the value of a flag. */
export function positive(text: string): number {
  if (!/^[1-9]\d*$/.test(text)) throw new InvalidArgumentError('expected a whole number from 1 on');
  return Number(text);
}

/** The same for a flag that may have a fraction or an exponent. */
export function aboveZero(text: string): number {
  const value = Number(text);
  if (!(value > 0 && Number.isFinite(value))) throw new InvalidArgumentError('expected a number above 0');
  return value;
}
