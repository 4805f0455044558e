import { refuseRepeatedSelectors } from '@circlet/shared/api/repeated-options.ts';
import type { Command } from 'commander';
import manifest from '../package.json' with { type: 'json' };
import { addBackup } from './commands/backup.ts';
import { addBuckets } from './commands/buckets.ts';
import { addCluster } from './commands/cluster.ts';
import { addDelete } from './commands/delete.ts';
import { addExplain } from './commands/explain.ts';
import { addExport } from './commands/export.ts';
import { addGet } from './commands/get.ts';
import { addHints } from './commands/hints.ts';
import { addHolder } from './commands/holder.ts';
import { addImport } from './commands/import.ts';
import { addKubernetes } from './commands/kubernetes.ts';
import { addLocate } from './commands/locate.ts';
import { addLock } from './commands/lock.ts';
import { addLs } from './commands/ls.ts';
import { addIncrement, addPatch } from './commands/patch.ts';
import { addPut } from './commands/put.ts';
import { addReconcile } from './commands/reconcile.ts';
import { addReport } from './commands/report.ts';
import { addServers } from './commands/servers.ts';
import { addStatus } from './commands/status.ts';
import { addTake } from './commands/take.ts';
import { addTouch } from './commands/touch.ts';
import { addTransaction } from './commands/transaction.ts';
import { addWait } from './commands/wait.ts';
import { addWatch } from './commands/watch.ts';
import { addToken } from './commands/token.ts';
import { EXIT_CODES_HELP } from './output/exit-codes.ts';
import { DashSafeProgram, unknownOption } from './support/dashed-data.ts';
import { applyOverlay } from './support/overlay-option.ts';
import { addGlobalOptions } from './support/settings.ts';
import { sayError } from './output/terminal.ts';

/** These commands are no clients. */
const RUN = 'Run a cluster:';

/** The commands, under their headings in the help. */
const GROUPS: Readonly<Record<string, readonly ((program: Command) => void)[]>> = {
  'Keys of either kind:': [addGet, addPut, addDelete, addTouch, addLs, addWatch],
  'Atomic keys only:': [addIncrement, addPatch, addTake, addTransaction, addLock, addHolder],
  'Buckets:': [addBuckets, addImport, addExport, addReconcile],
  [RUN]: [addServers, addKubernetes],
  'Inspect a cluster:': [addStatus, addWait, addLocate, addExplain, addReport],
  'Operate a cluster:': [addCluster, addBackup, addHints, addToken],
};

const DESCRIPTION = `Run, read, write, inspect and fill a Circlet cluster. Data goes to stdout, messages to stderr.

A bucket has two separate kinds of key. An atomic key (--atomic) has one value, and needs a majority of its replicas. \
An ordinary key, the default, also accepts writes without a majority, and keeps concurrent values for you to merge.`;

const EXAMPLE = `
Example:
  circlet dev                             # keeps running; use a second terminal
  circlet put users alice Bern --atomic
  circlet get users alice --atomic        # prints: Bern`;

/** Other stores' names for the commands. By spelling alone, Commander would suggest "get" for "set", and "dev" for "del". */
const SYNONYMS: Readonly<Record<string, readonly string[]>> = {
  put: ['set', 'write', 'add', 'create'],
  get: ['read', 'cat'],
  delete: ['del', 'rm', 'remove'],
  ls: ['list', 'keys', 'scan'],
  increment: ['incr', 'decr', 'decrement'],
  touch: ['expire'],
  transaction: ['txn', 'tx', 'multi'],
  dev: ['start', 'serve'],
};

/** Turns Commander's "error: ... \n(Did you mean ...?)" into one line in the format of the other errors. */
function usageError(text: string, typed = ''): string {
  const line = text
    .replace(/^error: /, '')
    .trim()
    .replaceAll('\n', ' ')
    .replace(/^unknown option '(.*)'$/s, (_, word: string) => unknownOption(word));
  if (typed === 'explain' && line.startsWith("unknown command 'transaction'"))
    return 'to explain a transaction, run "circlet transaction --explain", which also applies it.';
  const unknown = `unknown command '${typed}'`;
  const meant = Object.keys(SYNONYMS).find((name) => SYNONYMS[name]?.includes(typed.toLowerCase()));
  const reason =
    meant !== undefined && line.startsWith(unknown) ? `${unknown} (Did you mean ${meant}?)` : line;
  return `${reason} (see --help)`;
}

/** Builds the command tree. The program throws CommanderError instead of exiting. */
export function createProgram(): Command {
  const program: Command = new DashSafeProgram('circlet')
    .description(DESCRIPTION)
    .version(manifest.version)
    .configureHelp({ showGlobalOptions: true })
    .configureOutput({ outputError: (text) => sayError(usageError(text, program.args[0])) })
    .addHelpText('after', EXAMPLE)
    .addHelpText('afterAll', EXIT_CODES_HELP)
    .exitOverride();
  addGlobalOptions(program);
  program.hook('preAction', async (_, running) => {
    if (![running, running.parent].some((command) => command?.helpGroup() === RUN))
      await applyOverlay(program, running);
  });
  for (const [heading, commands] of Object.entries(GROUPS)) {
    program.commandsGroup(heading);
    for (const add of commands) add(program);
  }
  program.commandsGroup('Help:').helpCommand(true);
  refuseRepeatedSelectors(program);
  return program;
}
