import type { HintList, HintDiscardStatus, HintPair } from '@circlet/api/hints.ts';
import type { Command } from 'commander';
import { AdminClient, type AdminOptions, type ShownLoss } from '../support/admin.ts';
import { explainingChange } from '../changes/explain.ts';
import { formatDuration } from '../output/duration.ts';
import { EXIT, type ExitCode } from '../output/exit-codes.ts';
import { Failure } from '../output/failure.ts';
import { formatBytes, formatCount, plural } from '../output/human.ts';
import { readLine } from '../support/input.ts';
import { retry } from '../support/retry.ts';
import { addAdminOption } from '../support/settings.ts';
import { onSignalSay } from '../support/signals.ts';
import { systemClock } from '../support/system-clock.ts';
import { type Column, formatTable } from '../output/table.ts';
import { say, sayError, sayWarning, writeData, writeJson } from '../output/terminal.ts';

type Held = HintList['hints'][number];
type Loss = Pick<HintDiscardStatus, 'status' | 'keys' | 'bytes'>;

interface LossOptions extends AdminOptions, HintPair {
  readonly yes?: boolean;
}

export function addHints(program: Command): void {
  const command = program
    .command('hints')
    .summary('show writes that nodes hold for others')
    .description(
      'Show the writes that nodes hold for others until these have them: how many, how old, and what last went wrong in ' +
        'delivering them.',
    );
  addAdminOption(command);
  command.action(async () => {
    const options = command.optsWithGlobals<AdminOptions>();
    const client = new AdminClient(options);
    const held = await explainingChange('read the hints', client.hints());
    if (options.o === 'json') await writeJson(held);
    else await show(held);
    process.exitCode = warnIfIncomplete(held);
  });
  addLoseData(command);
}

function addLoseData(hints: Command): void {
  const command = hints
    .command('lose-data')
    .summary('discard hints that were not delivered')
    .description(
      'Discard what one node holds for another and has not delivered. These are writes that the cluster has acknowledged: ' +
        'where no other replica has them, they are lost. Shows what would go, and asks first.',
    )
    .requiredOption('--holder <node>', 'who holds them')
    .requiredOption('--target <node>', 'whom they are for')
    .option('--yes', 'do not ask');
  command.action(async () => {
    const options = command.optsWithGlobals<LossOptions>();
    const { holder, target } = options;
    const client = new AdminClient(options);
    const pair = { holder, target };
    const shown = await explainingChange('look at the hints', client.showLoss(pair));
    if (shown.keys > 0) await confirm(pair, shown, options.yes === true);
    const lost = shown.keys > 0 ? await loseAll(client, pair, shown) : NOTHING;
    if (options.o === 'json') await writeJson(lossDocumentOf(pair, shown, lost));
    else await writeData(lossText(pair, shown, lost));
  });
}

const NOTHING: Loss = { status: 'lost', keys: 0, bytes: 0 };

async function confirm({ holder, target }: HintPair, shown: ShownLoss, isSure: boolean): Promise<void> {
  const what = `${plural(shown.keys, 'hint')} (${formatBytes(shown.bytes)}, the oldest ${formatDuration(shown.oldestAgeMs)} old)`;
  sayWarning(
    `${holder} holds ${what} for ${target}. They were acknowledged; what no other replica has is lost for good.`,
  );
  if (isSure || (await readLine(`Type ${target} to discard them: `)).trim() === target) return;
  throw new Failure('nothing was discarded: type the name of the target, or give --yes.', EXIT.usage);
}

/** A coordinator or a holder that is away for a moment is waited for. */
const PATIENCE_MS = 30_000;

async function loseAll(client: AdminClient, pair: HintPair, { look, keys }: ShownLoss): Promise<Loss> {
  let lost: Loss = { ...NOTHING, status: 'losing' };
  const soFar = () => `${formatCount(lost.keys)} of ${plural(keys, 'hint')} were discarded, the others stay.`;
  onSignalSay(() => sayError(`interrupted: ${soFar()}`));
  const patience = { forMs: PATIENCE_MS, clock: systemClock, signal: new AbortController().signal };
  while (lost.status !== 'lost') {
    const step = retry(async () => await client.lose(pair, look), patience);
    try {
      lost = await explainingChange('discard the hints', step);
    } catch (error) {
      if (lost.keys > 0) say(soFar());
      throw error;
    }
  }
  return lost;
}

function lossText({ holder, target }: HintPair, shown: ShownLoss, lost: Loss): string {
  if (shown.keys === 0) return `${holder} holds nothing for ${target}\n`;
  const others = shown.keys - lost.keys;
  const rest = others === 0 ? '' : `; ${formatCount(others)} were delivered or written to meanwhile`;
  return `discarded ${plural(lost.keys, 'hint')}, ${formatBytes(lost.bytes)}${rest}\n`;
}

async function show({ hints, unheard }: HintList): Promise<void> {
  const none = unheard.length === 0 ? 'no node holds hints\n' : 'unknown whether any node holds hints\n';
  await writeData(hints.length === 0 ? none : formatTable(COLUMNS, hints));
}

function warnIfIncomplete({ omitted, unheard }: HintList): ExitCode {
  if (omitted > 0) sayWarning(`${plural(omitted, 'younger one')} did not fit.`);
  if (unheard.length > 0)
    sayWarning(
      `The coordinator has no current report from ${unheard.join(', ')}. "circlet status" says why.`,
    );
  // A node that is down is the usual reason for hints, and scripts that watch them rely on exit code 0 then.
  return omitted > 0 ? EXIT.failure : EXIT.ok;
}

const COLUMNS: readonly Column<Held>[] = [
  {
    title: 'HOLDER',
    value: ({ holder, holderStatus }) => (holderStatus === 'down' ? `${holder} (down)` : holder),
  },
  { title: 'TARGET', value: ({ target }) => target },
  { title: 'HINTS', value: ({ keys }) => formatCount(keys), align: 'right' },
  { title: 'BYTES', value: ({ bytes }) => formatBytes(bytes), align: 'right' },
  { title: 'OLDEST', value: ({ oldestAgeMs }) => formatDuration(oldestAgeMs), align: 'right' },
  { title: 'LAST ERROR', value: lastErrorOf },
];

/** A word that this version does not know is shown as it is. */
const ERRORS: Readonly<Record<string, string>> = {
  away: 'the target is away',
  silent: 'the target does not ask for them',
  full: 'the disk of the target is full',
  unmerged: 'the target could not take some',
  holder_full: 'the disk of the holder is full',
};

function lastErrorOf({ lastError }: Held): string {
  if (lastError === null) return '-';
  return `${ERRORS[lastError.code] ?? lastError.code}, ${formatDuration(lastError.agoMs)} ago`;
}

function lossDocumentOf(pair: HintPair, { keys, bytes, oldestAgeMs }: ShownLoss, lost: Loss): unknown {
  return { ...pair, shown: { keys, bytes, oldestAgeMs }, discarded: { keys: lost.keys, bytes: lost.bytes } };
}
