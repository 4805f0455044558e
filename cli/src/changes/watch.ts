import type { ChangeStatus } from '@circlet/shared/api/changes.ts';
import { pause } from '@circlet/client/transport/retry.ts';
import type { AdminClient } from '../support/admin.ts';
import { plural, printable } from '../output/human.ts';
import { pollThroughOutage } from '../support/with-retry.ts';
import { stdoutIsTerminal, stdoutSize, writeData } from '../output/terminal.ts';
import { explainingAdminErrors } from './explain.ts';
import { type Fill, FillProgress, fillLines, fillTable } from './fill-progress.ts';

/** Shows a move until it ends: as a repainted table on a terminal, as plain lines elsewhere, or as NDJSON. */
export interface WatchOptions {
  readonly everyMs: number | undefined;
  readonly json: boolean;
}

const REPAINT_MS = 1_000;
const LOG_MS = 5_000;

export async function watchMove(client: AdminClient, { everyMs, json }: WatchOptions): Promise<void> {
  const isTerminal = stdoutIsTerminal() && !json;
  const progress = new FillProgress();
  const screen = new Screen();
  for (let isFirst = true; ; isFirst = false) {
    const move = await explainingAdminErrors(
      'watch the move',
      isFirst ? client.move() : pollThroughOutage(() => client.move()),
    );
    const fills = progress.at(performance.now(), move);
    if (json) await writeData(`${JSON.stringify(documentOf(move, fills))}\n`);
    if (move.phase === null) {
      if (isTerminal) await screen.show('');
      if (!json) await writeData(`epoch ${move.epoch}: no move is under way${unreadyMembersText(move)}\n`);
      return;
    }
    if (isTerminal) await screen.show(fillTable(move, fills));
    else if (!json)
      await writeData(
        fillLines(move, fills)
          .map((line) => `${line}\n`)
          .join(''),
      );
    await pause(everyMs ?? (isTerminal ? REPAINT_MS : LOG_MS));
  }
}

/**
 * Names the members that are not ready. A lost disk is refilled only after a majority has readmitted its
 * node, so "no move" alone could mislead.
 */
function unreadyMembersText({ waitsFor }: ChangeStatus): string {
  if (waitsFor.length === 0) return '';
  const names = waitsFor.map(printable).join(', ');
  return `, but some members are down or not ready (see "circlet status"): ${names}`;
}

/** Repaints a block of lines on the terminal. */
class Screen {
  #lines = 0;

  async show(text: string): Promise<void> {
    const { columns, rows } = stdoutSize();
    // A line that wraps or has scrolled away cannot be erased.
    const wrapped = text.split('\n').flatMap((line) => wrap(line, columns - 1));
    const lines = fitToRows(wrapped, rows - 1).map((line) => `${line.slice(0, columns - 1)}\n`);
    const erase = this.#lines === 0 ? '' : `\u001b[${this.#lines}A\u001b[J`;
    this.#lines = lines.length;
    await writeData(erase + lines.join(''));
  }
}

/** Breaks a line at spaces, so that the command at the end of a sentence stays visible. */
function wrap(line: string, width: number): readonly string[] {
  const most = Math.max(1, width);
  return line.match(new RegExp(`.{1,${most}}(?: |$)|.{${most}}`, 'g')) ?? [];
}

/** Truncates to `rows` lines, the last of which counts the omitted ones. */
export function fitToRows(lines: readonly string[], rows: number): readonly string[] {
  if (lines.length <= rows) return lines;
  const shown = lines.slice(0, Math.max(0, rows - 1));
  return [...shown, `... and ${plural(lines.length - shown.length, 'more line')}: "| cat" shows all`];
}

function documentOf(move: ChangeStatus, fills: readonly Fill[]): unknown {
  const { epoch, phase, replicasChange, waitsFor, full, advice, later } = move;
  return {
    epoch,
    phase,
    replicasChange,
    waitsFor,
    full,
    advice,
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
