import { refuseRepeatedSelectors } from '@circlet/api/repeated-options.ts';
import { Command } from 'commander';
import manifest from '../package.json' with { type: 'json' };
import { addBackup } from './commands/backup.ts';
import { addBuckets } from './commands/buckets.ts';
import { addCluster } from './commands/cluster.ts';
import { addDelete } from './commands/delete.ts';
import { addExplain } from './commands/explain.ts';
import { addExport } from './commands/export.ts';
import { addGet } from './commands/get.ts';
import { addHints } from './commands/hints.ts';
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
import { addWait } from './commands/wait.ts';
import { addWatch } from './commands/watch.ts';
import { addToken } from './commands/token.ts';
import { EXIT_CODES_HELP } from './output/exit-codes.ts';
import { addGlobalOptions } from './support/settings.ts';
import { sayError } from './output/terminal.ts';

/** Builds the command tree. The program throws CommanderError instead of exiting. */
export function createProgram(): Command {
  const program = new Command('circlet')
    .description(
      'Run, read, write, inspect and fill a Circlet cluster. Data goes to stdout, messages to stderr.',
    )
    .version(manifest.version)
    .configureHelp({ showGlobalOptions: true })
    .configureOutput({
      // Turns Commander's "error: ... \n(Did you mean ...?)" into one line in the format of the other errors.
      outputError: (text) =>
        sayError(
          `${text
            .replace(/^error: /, '')
            .trim()
            .replaceAll('\n', ' ')} (see --help)`,
        ),
    })
    .addHelpText('afterAll', EXIT_CODES_HELP)
    .exitOverride();
  addGlobalOptions(program);
  for (const add of [
    addServers,
    addGet,
    addPut,
    addTouch,
    addDelete,
    addTake,
    addIncrement,
    addPatch,
    addLock,
    addLs,
    addWatch,
    addStatus,
    addReport,
    addWait,
    addLocate,
    addExplain,
    addBuckets,
    addImport,
    addExport,
    addCluster,
    addHints,
    addBackup,
    addReconcile,
    addToken,
    addKubernetes,
  ])
    add(program);
  refuseRepeatedSelectors(program);
  return program;
}
