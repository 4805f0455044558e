/** One node's backup, and the number of rows that it has left out because they were corrupt. */
export interface BackupGap {
  readonly name: string;
  readonly corruptRows?: number | undefined;
}

/** Why the gaps in a cluster backup that can be restored cost nothing: only a minority of any key's copies is missing. */
export const COVERED_BY_OTHER_PARTS =
  'Its other parts have every write that was acknowledged with the default quorum.';

/** Says in a sentence, without its full stop, how many rows these backups lack. Returns undefined if they lack none. */
export function describeGaps(parts: readonly BackupGap[]): string | undefined {
  const gaps = parts.flatMap(({ name, corruptRows = 0 }) => (corruptRows > 0 ? { name, corruptRows } : []));
  const [first] = gaps;
  if (first === undefined) return undefined;
  const total = gaps.reduce((sum, { corruptRows }) => sum + corruptRows, 0);
  const where =
    gaps.length === 1
      ? `on ${first.name}`
      : `(${gaps.map(({ name, corruptRows }) => `${corruptRows} on ${name}`).join(', ')})`;
  return `the backup lacks ${total === 1 ? '1 row that was' : `${total} rows that were`} corrupt ${where}`;
}
