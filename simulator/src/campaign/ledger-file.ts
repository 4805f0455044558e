import {
  appendFileSync,
  closeSync,
  existsSync,
  fstatSync,
  mkdirSync,
  openSync,
  readFileSync,
  readSync,
} from 'node:fs';
import { dirname } from 'node:path';
import type { Counts } from './counts.ts';
import { type SeedRange, without } from './seed-range.ts';

/**
 * An entry of the campaign's ledger, an append-only file with one JSON line per finished chunk of seeds. It
 * lets an interrupted campaign resume. An incomplete line is ignored, and its seeds run again.
 */
export interface LedgerEntry extends Counts, SeedRange {
  /** The id of the code that ran, including uncommitted changes. */
  readonly commit: string;
}

export function defaultLedger(id: string): string {
  return `simulator/ledger/${id}.jsonl`;
}

export function read(path: string): readonly LedgerEntry[] {
  return withLedgerErrors(path, 'read', () => {
    if (!existsSync(path)) return [];
    return readFileSync(path, 'utf8').split('\n').flatMap(parse);
  });
}

export function append(path: string, entry: LedgerEntry): void {
  withLedgerErrors(path, 'written', () => {
    mkdirSync(dirname(path), { recursive: true });
    appendFileSync(path, `${endsTorn(path) ? '\n' : ''}${JSON.stringify(entry)}\n`);
  });
}

/** Returns the wanted seeds that have not been run on this code. */
export function remaining(
  entries: readonly LedgerEntry[],
  commit: string,
  wanted: SeedRange,
): readonly SeedRange[] {
  return without(
    wanted,
    entries.filter((entry) => entry.commit === commit),
  );
}

function withLedgerErrors<T>(path: string, how: 'read' | 'written', work: () => T): T {
  try {
    return work();
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    throw new Error(
      `The ledger ${path} cannot be ${how} (${code}): choose another with --ledger, or use --no-ledger.`,
      {
        cause: error,
      },
    );
  }
}

function parse(line: string): readonly LedgerEntry[] {
  try {
    const entry = JSON.parse(line) as Partial<LedgerEntry> | null;
    return entry?.commit === undefined || entry.violations === undefined ? [] : [entry as LedgerEntry];
  } catch {
    return [];
  }
}

/**
 * Returns whether the last writer died in the middle of a line, to which the next line must not be appended.
 */
function endsTorn(path: string): boolean {
  if (!existsSync(path)) return false;
  const file = openSync(path, 'r');
  try {
    const { size } = fstatSync(file);
    const last = new Uint8Array(1);
    return size > 0 && readSync(file, last, 0, 1, size - 1) === 1 && last[0] !== 0x0a;
  } finally {
    closeSync(file);
  }
}
