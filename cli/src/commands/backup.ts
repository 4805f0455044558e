import type { Backup } from '@circlet/api/backups.ts';
import type { Command } from 'commander';
import { AdminClient, type AdminOptions } from '../support/admin.ts';
import { type BackupResult, makeBackups } from '../backups/make.ts';
import { explainingAdminErrors } from '../changes/explain.ts';
import { EXIT } from '../output/exit-codes.ts';
import { Failure, usageFailure } from '../output/failure.ts';
import { formatCount } from '../output/human.ts';
import { addAdminOption } from '../support/settings.ts';
import { warnOnSignal } from '../support/signals.ts';
import { type Column, formatTable } from '../output/table.ts';
import { say, sayError, writeData, writeJson } from '../output/terminal.ts';

interface Options extends AdminOptions {
  readonly all?: true;
}

const PROGRESS_EVERY_MS = 5_000;

export function addBackup(program: Command): void {
  const command = program
    .command('backup')
    .summary('back up storage nodes, or show their backups')
    .description(
      'Back up running storage nodes, each to its --backup-dir, and wait until they finish. ' +
        "Without names or --all, show the state of each node's backup.",
    )
    .argument('[names...]', 'storage nodes')
    .option('--all', 'every storage node');
  addAdminOption(command);
  command.action(async (names: string[]) => {
    const options = command.optsWithGlobals<Options>();
    if (names.length > 0 && options.all === true)
      throw usageFailure('node names and --all exclude each other. Give one.');
    const client = new AdminClient(options);
    if (names.length === 0 && options.all !== true)
      await show(options, await explainingBackup(client.backups()));
    else await make(client, options, [...new Set(names)]);
  });
}

async function make(client: AdminClient, options: Options, names: readonly string[]): Promise<void> {
  const wanted =
    options.all === true ? (await explainingBackup(client.backups())).map(({ name }) => name) : names;
  warnOnSignal(() =>
    sayError('interrupted. Backups that have started continue: "circlet backup" shows them.'),
  );
  let reportedMs = performance.now();
  const ended = await explainingBackup(
    makeBackups(client, wanted, (running) => {
      if (performance.now() - reportedMs < PROGRESS_EVERY_MS) return;
      reportedMs = performance.now();
      for (const { name, copied, of } of running)
        say(`${name}: ${formatCount(copied)} of about ${formatCount(of)} keys`);
    }),
  );
  await show(options, ended);
  const unsuccessful = ended.filter(({ outcome }) => outcome !== 'done');
  if (unsuccessful.length > 0) throw new Failure(unsuccessful.map(failureText).join(' '), EXIT.failure);
}

async function explainingBackup<T>(work: Promise<T>): Promise<T> {
  return await explainingAdminErrors('back up', work);
}

function failureText({ name, outcome, reason }: BackupResult): string {
  if (outcome === 'failed') return `the backup of ${name} failed: ${reason ?? 'its log says why'}.`;
  return outcome === 'lost'
    ? `${name} stopped or restarted before its backup was complete: back it up again.`
    : `${name} did not start a backup: check "circlet status" and its log.`;
}

async function show({ o }: Options, backups: readonly Backup[]): Promise<void> {
  if (o === 'json') {
    const documents = backups.map(({ name, status, begun, copied, of, reason, whole }) => ({
      name,
      status,
      begun,
      copied,
      of,
      reason,
      whole,
    }));
    await writeJson({ nodes: documents });
  } else await writeData(formatTable(COLUMNS, backups));
}

const COLUMNS: readonly Column<Backup>[] = [
  { title: 'NAME', value: ({ name }) => name },
  { title: 'STATUS', value: ({ status }) => status },
  {
    title: 'KEYS',
    value: ({ begun, copied }) => (begun === null ? '-' : formatCount(copied)),
    align: 'right',
  },
  { title: 'LAST COMPLETE', value: ({ whole }) => whole ?? '-' },
];
