import { execFileSync } from 'node:child_process';
import type { Command } from 'commander';
import { createProgram } from '../../../cli/src/program.ts';

/** A command's help, and what cli/bin/saved-help.mjs needs to find it from a command line. */
interface SavedCommand {
  readonly text: string;
  /** The flags whose next argument is their value. */
  readonly valueFlags: readonly string[];
  readonly hasHelpCommand: boolean;
  readonly commands: Readonly<Record<string, SavedCommand>>;
}

const SERVERS = new Set(['dev', 'test-cluster', 'storage', 'coordinator']);

/** Returns the help of every command as JSON, so that the launcher can show it on a Node that is too old to run them. */
export function savedHelp(launcher: string): string {
  const program = createProgram();
  const env = { ...process.env, CIRCLET_NODE: '' };
  const saved = (command: Command): SavedCommand => ({
    text:
      command.parent === program && SERVERS.has(command.name())
        ? execFileSync(process.execPath, [launcher, command.name(), '--help'], { env, encoding: 'utf8' })
        : helpOf(command),
    valueFlags: command.options
      .filter((option) => option.required)
      .flatMap(({ short, long }) => [short, long].filter((flag) => flag !== undefined)),
    hasHelpCommand: command
      .createHelp()
      .visibleCommands(command)
      .some((each) => each.name() === 'help'),
    commands: Object.fromEntries(
      command.commands.flatMap((each) => [each.name(), ...each.aliases()].map((name) => [name, saved(each)])),
    ),
  });
  return JSON.stringify({ version: program.version(), root: saved(program) });
}

function helpOf(command: Command): string {
  let text = '';
  command.configureOutput({
    writeOut: (part) => {
      text += part;
    },
    getOutHelpWidth: () => 80,
    getOutHasColors: () => false,
  });
  command.outputHelp();
  return text;
}
