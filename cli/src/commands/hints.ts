import type { HintList, HintDiscardStatus, HintPair } from '@circlet/shared/api/hints.ts';
import type { Command } from 'commander';
import { AdminClient, type AdminOptions, type DiscardPreview } from '../support/admin.ts';
import { explainingAdminErrors } from '../changes/explain.ts';
import { formatDuration } from '../output/duration.ts';
import { EXIT, type ExitCode } from '../output/exit-codes.ts';
import { Failure } from '../output/failure.ts';
import { formatBytes, formatCount, plural } from '../output/human.ts';
import { readLine } from '../support/input.ts';
import { addAdminOption } from '../support/settings.ts';
import { warnOnSignal } from '../support/signals.ts';
import { withRetry } from '../support/with-retry.ts';
import { type Column, formatTable } from '../output/table.ts';
import { say, sayError, sayWarning, writeData, writeJson } from '../output/terminal.ts';

type HintRow = HintList['hints'][number];
type DiscardProgress = Pick<HintDiscardStatus, 'status' | 'keys' | 'bytes'>;

interface DiscardOptions extends AdminOptions, HintPair {
  readonly yes?: boolean;
}

export function addHints(program: Command): void {
  const command = program
    .command('hints')
    .summary('show hints that await delivery')
    .description(
      'Show hints, the writes that nodes store for other nodes until they can deliver them: their number, their age and the last ' +
        'delivery error.',
    );
  addAdminOption(command);
  command.action(async () => {
    const options = command.optsWithGlobals<AdminOptions>();
    const client = new AdminClient(options);
    const held = await explainingAdminErrors('read the hints', client.hints());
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
      'Discard the undelivered hints that one node holds for another. These are acknowledged writes: ' +
        'any that no other replica has are lost. Shows a preview and asks for confirmation first.',
    )
    .requiredOption('--holder <node>', 'the node that stores the hints')
    .requiredOption('--target <node>', 'the node that the hints are for')
    .option('--yes', 'skip the confirmation');
  command.action(async () => {
    const options = command.optsWithGlobals<DiscardOptions>();
    const { holder, target } = options;
    const client = new AdminClient(options);
    const pair = { holder, target };
    const shown = await explainingAdminErrors('preview the hints', client.previewDiscard(pair));
    if (shown.keys > 0) await confirm(pair, shown, options.yes === true);
    const discarded = shown.keys > 0 ? await discardAll(client, pair, shown) : NOTHING;
    if (options.o === 'json') await writeJson(discardDocumentOf(pair, shown, discarded));
    else await writeData(discardText(pair, shown, discarded));
  });
}

const NOTHING: DiscardProgress = { status: 'lost', keys: 0, bytes: 0 };

async function confirm(
  { holder, target }: HintPair,
  shown: DiscardPreview,
  isConfirmed: boolean,
): Promise<void> {
  const summary = `${plural(shown.keys, 'hint')} (${formatBytes(shown.bytes)}, the oldest ${formatDuration(shown.oldestAgeMs)} old)`;
  sayWarning(
    `${holder} holds ${summary} for ${target}. These writes were acknowledged; any that no other replica has will be lost for good.`,
  );
  if (isConfirmed || (await readLine(`Type ${target} to discard them: `)).trim() === target) return;
  throw new Failure('nothing was discarded: type the name of the target, or give --yes.', EXIT.usage);
}

/** Rides out a brief outage of the coordinator or the holder. */
const RETRY_FOR_MS = 30_000;

async function discardAll(
  client: AdminClient,
  pair: HintPair,
  { look, keys }: DiscardPreview,
): Promise<DiscardProgress> {
  let discarded: DiscardProgress = { ...NOTHING, status: 'losing' };
  const soFar = () =>
    `${formatCount(discarded.keys)} of ${plural(keys, 'hint')} were discarded; the rest remain.`;
  warnOnSignal(() => sayError(`interrupted: ${soFar()}`));
  while (discarded.status !== 'lost') {
    const step = withRetry(() => client.discard(pair, look), RETRY_FOR_MS);
    try {
      discarded = await explainingAdminErrors('discard the hints', step);
    } catch (error) {
      if (discarded.keys > 0) say(soFar());
      throw error;
    }
  }
  return discarded;
}

function discardText(
  { holder, target }: HintPair,
  shown: DiscardPreview,
  discarded: DiscardProgress,
): string {
  if (shown.keys === 0) return `${holder} holds no hints for ${target}\n`;
  const others = shown.keys - discarded.keys;
  const rest = others === 0 ? '' : `; ${formatCount(others)} were delivered or written to meanwhile`;
  return `discarded ${plural(discarded.keys, 'hint')}, ${formatBytes(discarded.bytes)}${rest}\n`;
}

async function show({ hints, unheard }: HintList): Promise<void> {
  const none = unheard.length === 0 ? 'no node holds hints\n' : 'unknown whether any node holds hints\n';
  await writeData(hints.length === 0 ? none : formatTable(COLUMNS, hints));
}

function warnIfIncomplete({ omitted, unheard }: HintList): ExitCode {
  if (omitted > 0)
    sayWarning(`the list omits ${plural(omitted, 'newer row')} that did not fit in the response.`);
  if (unheard.length > 0)
    sayWarning(
      `The coordinator has no current report from ${unheard.join(', ')}. "circlet status" says why.`,
    );
  // A node that is down is the usual reason for hints, and scripts that watch them rely on exit code 0 then.
  return omitted > 0 ? EXIT.failure : EXIT.ok;
}

const COLUMNS: readonly Column<HintRow>[] = [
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

/** Descriptions of delivery errors. An unknown code is shown unchanged. */
const ERRORS: Readonly<Record<string, string>> = {
  away: 'the target is down',
  silent: 'the target does not fetch them',
  full: 'the disk of the target is full',
  unmerged: 'the target could not merge some',
  holder_full: 'the disk of the holder is full',
};

function lastErrorOf({ lastError }: HintRow): string {
  if (lastError === null) return '-';
  return `${ERRORS[lastError.code] ?? lastError.code}, ${formatDuration(lastError.agoMs)} ago`;
}

function discardDocumentOf(
  pair: HintPair,
  { keys, bytes, oldestAgeMs }: DiscardPreview,
  discarded: DiscardProgress,
): unknown {
  return {
    ...pair,
    shown: { keys, bytes, oldestAgeMs },
    discarded: { keys: discarded.keys, bytes: discarded.bytes },
  };
}
