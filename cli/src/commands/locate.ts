import type { KeyLocation } from '@circlet/client/index.ts';
import type { Command } from 'commander';
import { EXIT, type ExitCode } from '../output/exit-codes.ts';
import { explaining } from '../output/failure.ts';
import { printable } from '../output/human.ts';
import { type AtomicOption, addAtomicOption } from '../support/atomic-option.ts';
import { type GlobalOptions, clientFrom } from '../support/settings.ts';
import { type Column, formatTable } from '../output/table.ts';
import { paint, sayWarning, writeData, writeJson } from '../output/terminal.ts';
import { busOutageOf } from '../output/bus-outage.ts';
import { checkedName } from '../support/name-checks.ts';

export function addLocate(program: Command): void {
  const command = program
    .command('locate')
    .summary('show which nodes hold a key')
    .description(
      'Show where a key falls on the ring and its preference list: the owners first, then the fallbacks.',
    )
    .argument('<bucket>')
    .argument('<key>');
  addAtomicOption(command);
  command.action(async (bucket: string, key: string) => {
    process.exitCode = await locate(bucket, key, command.optsWithGlobals<GlobalOptions & AtomicOption>());
  });
}

async function locate(bucket: string, key: string, options: GlobalOptions & AtomicOption): Promise<ExitCode> {
  const name = checkedName(bucket, key);
  const client = clientFrom(options);
  const located = await explaining(`locate ${name}`, client.locate(bucket, key, { atomic: options.atomic }));
  const outage = busOutageOf(await explaining(`locate ${name}`, client.cluster()));
  const location = outage === undefined ? located : withUnknownStatus(located);
  if (options.o === 'json') await writeJson({ bucket, key, ...location });
  else await writeData(headerOf(location) + formatTable(COLUMNS, rowsOf(location)));
  if (outage !== undefined) sayWarning(printable(outage.detail));
  return EXIT.ok;
}

function withUnknownStatus(location: KeyLocation): KeyLocation {
  const preferenceList = location.preferenceList.map((entry) => ({ ...entry, status: 'unknown' }));
  return { ...location, preferenceList };
}

function headerOf({ position, vnode }: KeyLocation): string {
  return `position ${printable(position)}  vnode ${vnode}\n`;
}

type Row = KeyLocation['preferenceList'][number] & { readonly rank: number };

function rowsOf({ preferenceList }: KeyLocation): Row[] {
  return preferenceList.map((entry, i) => ({ ...entry, rank: i + 1 }));
}

const COLUMNS: readonly Column<Row>[] = [
  { title: '#', value: (row) => String(row.rank), align: 'right' },
  { title: 'NODE', value: (row) => row.node },
  { title: 'ROLE', value: (row) => row.role },
  { title: 'STATUS', value: (row) => row.status, paint: (cell, row) => paint(colourOf(row.status), cell) },
];

function colourOf(status: string): 'green' | 'yellow' | 'red' {
  if (status === 'alive') return 'green';
  return status === 'down' ? 'red' : 'yellow';
}
