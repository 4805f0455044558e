import type { ChangeStatus } from '@circlet/api/changes.ts';
import type { AdminClient } from '../support/admin.ts';
import { plural, printable } from '../output/human.ts';
import { retry } from '../support/retry.ts';
import { systemClock } from '../support/system-clock.ts';
import { stdoutIsTerminal, stdoutSize, writeData } from '../output/terminal.ts';
import { explainingChange } from './explain.ts';
import { type Fill, FillProgress, fillLines, fillTable } from './fill-progress.ts';

/** Shows a move until it is over: a table that is repainted on a terminal, lines elsewhere, or a JSON document a line. */
export interface WatchOptions {
  readonly everyMs: number | undefined;
  readonly json: boolean;
}

const REPAINT_MS = 1_000;
const LOG_MS = 5_000;
/** A coordinator that restarts is back by then. */
const PATIENCE_MS = 30_000;
const NEVER = new AbortController().signal;

export async function watchMove(client: AdminClient, { everyMs, json }: WatchOptions): Promise<void> {
  const isTerminal = stdoutIsTerminal() && !json;
  const progress = new FillProgress();
  const screen = new Screen();
  for (let isFirst = true; ; isFirst = false) {
    const move = await explainingChange('watch the move', asked(client, isFirst ? 0 : PATIENCE_MS));
    const fills = progress.at(performance.now(), move);
    if (json) await writeData(`${JSON.stringify(documentOf(move, fills))}\n`);
    if (move.phase === null) {
      if (isTerminal) await screen.show('');
      if (!json) await writeData(`epoch ${move.epoch}: no move is under way${exceptionOf(move)}\n`);
      return;
    }
    if (isTerminal) await screen.show(fillTable(move, fills));
    else if (!json)
      await writeData(
        fillLines(move, fills)
          .map((line) => `${line}\n`)
          .join(''),
      );
    await systemClock.sleep(everyMs ?? (isTerminal ? REPAINT_MS : LOG_MS), NEVER);
  }
}

/** A disk that was lost is filled only when a majority has taken its pod back: that nothing moves is then no good news. */
function exceptionOf({ waitsFor }: ChangeStatus): string {
  if (waitsFor.length === 0) return '';
  const names = waitsFor.map(printable).join(', ');
  return `, but not all members are up and ready ("circlet status" says more): ${names}`;
}

async function asked(client: AdminClient, forMs: number): Promise<ChangeStatus> {
  return await retry(async () => await client.move(), { forMs, clock: systemClock, signal: NEVER });
}

/** Takes back what it showed last. */
class Screen {
  #lines = 0;

  async show(text: string): Promise<void> {
    const { columns, rows } = stdoutSize();
    // A line that wraps, or one that has scrolled away, cannot be taken back.
    const lines = fitted(text.split('\n').slice(0, -1), rows - 1).map(
      (line) => `${line.slice(0, columns - 1)}\n`,
    );
    const back = this.#lines === 0 ? '' : `\u001b[${this.#lines}A\u001b[J`;
    this.#lines = lines.length;
    await writeData(back + lines.join(''));
  }
}

/** At most `rows` lines, of which the last counts those that do not fit. */
export function fitted(lines: readonly string[], rows: number): readonly string[] {
  if (lines.length <= rows) return lines;
  const shown = lines.slice(0, Math.max(0, rows - 1));
  return [...shown, `... and ${plural(lines.length - shown.length, 'more line')}: "| cat" shows all`];
}

function documentOf({ epoch, phase, waitsFor, full, later }: ChangeStatus, fills: readonly Fill[]): unknown {
  return {
    epoch,
    phase,
    waitsFor,
    full,
    later,
    nodes: fills.map(({ name, status, left, of, bytes, bytesPerSecond, etaMs }) => ({
      name,
      status,
      left,
      of,
      bytes,
      bytesPerSecond: bytesPerSecond === undefined ? null : Math.round(bytesPerSecond),
      etaMs: etaMs === undefined ? null : Math.round(etaMs),
    })),
  };
}
