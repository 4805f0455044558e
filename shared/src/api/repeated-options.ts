/** The part of Commander's `Command` that is needed here. */
interface Command {
  readonly commands: readonly Command[];
  readonly options: readonly {
    readonly long?: string | undefined;
    name(): string;
    attributeName(): string;
  }[];
  name(): string;
  on(event: string, listener: (value: string | undefined) => void): unknown;
  error(message: string): never;
}

/**
 * The options that say which data a command reads, changes or deletes, with the command where others use the same name
 * for a setting. A user who repeats one means both values, and would get only the last. A location or a bound,
 * such as `--data` or `--start`, is a setting: a command has one, so a second can only be meant to replace it.
 */
const SELECTORS = new Set([
  '--prefix',
  'export --atomic',
  'export --no-atomic',
  '--context',
  '--if-match',
  '--key',
  '--value',
  '--records',
  'put --file',
  'patch --file',
  '--holder',
  '--target',
]);

/**
 * Makes a command and its subcommands refuse two values for an option that selects data. For a setting such as
 * `--timeout` the last value wins, so that a caller can override an alias or a script.
 */
export function refuseRepeatedSelectors(command: Command): void {
  const given = new Map<string, { readonly flag: string; readonly value: string | undefined }>();
  for (const option of command.options) {
    const { long: flag = '' } = option;
    if (!SELECTORS.has(flag) && !SELECTORS.has(`${command.name()} ${flag}`)) continue;
    command.on(`option:${option.name()}`, (value) => {
      const earlier = given.get(option.attributeName()) ?? { flag, value };
      if (earlier.flag !== flag) command.error(`error: ${earlier.flag} and ${flag} exclude each other`);
      if (earlier.value !== value) command.error(`error: ${flag} is given twice, but takes only one value`);
      given.set(option.attributeName(), earlier);
    });
  }
  for (const subcommand of command.commands) refuseRepeatedSelectors(subcommand);
}
