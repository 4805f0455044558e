import type { Backup } from '@circlet/api/backups.ts';
import type { Command } from 'commander';
import { AdminClient, type AdminOptions } from '../support/admin.ts';
import { type Ended, makeBackups } from '../backups/make.ts';
import { explainingChange } from '../changes/explain.ts';
import { EXIT } from '../output/exit-codes.ts';
import { Failure, usageFailure } from '../output/failure.ts';
import { formatCount } from '../output/human.ts';
import { addAdminOption } from '../support/settings.ts';
import { onSignalSay } from '../support/signals.ts';
import { systemClock } from '../support/system-clock.ts';
import { type Column, formatTable } from '../output/table.ts';
import { say, sayError, writeData, writeJson } from '../output/terminal.ts';

interface Options extends AdminOptions {
  readonly all?: true;
}

const TELL_MS = 5_000;

export function addBackup(program: Command): void {
  const command = program
    .command('backup')
    .summary('back storage pods up, or show their backups')
    .description(
      'Have storage pods back themselves up while they serve, each to its --backup-dir, and wait until they have. ' +
        'Without a name, show how old the backups are.',
    )
    .argument('[names...]', 'storage pods')
    .option('--all', 'every storage pod');
  addAdminOption(command);
  command.action(async (names: string[]) => {
    const options = command.optsWithGlobals<Options>();
    if (names.length > 0 && options.all === true) throw usageFailure('name pods, or say --all: not both.');
    const client = new AdminClient(options);
    if (names.length === 0 && options.all !== true) await show(options, await asking(client.backups()));
    else await make(client, options, [...new Set(names)]);
  });
}

async function make(client: AdminClient, options: Options, names: readonly string[]): Promise<void> {
  const wanted = options.all === true ? (await asking(client.backups())).map(({ name }) => name) : names;
  onSignalSay(() => sayError('interrupted. Backups that were begun go on: "circlet backup" shows them.'));
  const clock = {
    now: () => performance.now(),
    sleep: async (ms: number) => await systemClock.sleep(ms, new AbortController().signal),
  };
  let toldMs = clock.now();
  const ended = await asking(
    makeBackups(client, wanted, clock, (running) => {
      if (clock.now() - toldMs < TELL_MS) return;
      toldMs = clock.now();
      for (const { name, copied, of } of running)
        say(`${name}: ${formatCount(copied)} of about ${formatCount(of)} keys`);
    }),
  );
  await show(options, ended);
  const bad = ended.filter(({ outcome }) => outcome !== 'done');
  if (bad.length > 0) throw new Failure(bad.map(whatHappened).join(' '), EXIT.failure);
}

async function asking<T>(work: Promise<T>): Promise<T> {
  return await explainingChange('back up', work);
}

function whatHappened({ name, outcome, reason }: Ended): string {
  if (outcome === 'failed') return `the backup of ${name} failed: ${reason ?? 'its log says why'}.`;
  return outcome === 'lost'
    ? `${name} is gone, or was started again, before its backup was whole: ask it again.`
    : `${name} has not begun: it is down ("circlet status"), or its log says why.`;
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
  { title: 'LAST WHOLE ONE', value: ({ whole }) => whole ?? '-' },
];
