import { isUtf8 } from 'node:buffer';
import type { Sibling } from '@circlet/client/index.ts';
import { bufferOf } from '../support/client-results.ts';
import { formatBytes, printable } from './human.ts';
import { type Column, formatTable } from './table.ts';

/** Formats the siblings of a key, one per line. */
export function siblingTable(siblings: readonly Sibling[]): string {
  const expires = siblings.some(({ expiresAt }) => expiresAt !== undefined);
  return formatTable(expires ? COLUMNS : COLUMNS.filter(({ title }) => title !== 'EXPIRES'), siblings);
}

const COLUMNS: readonly Column<Sibling>[] = [
  { title: 'ETAG', value: ({ etag }) => etag ?? '-' },
  {
    title: 'SIZE',
    value: ({ deleted, value }) => (deleted ? '-' : formatBytes(value.length)),
    align: 'right',
  },
  { title: 'TYPE', value: ({ deleted, contentType }) => (deleted ? '-' : contentType) },
  { title: 'TIME', value: ({ lastModified }) => lastModified ?? '-' },
  { title: 'EXPIRES', value: ({ deleted, expiresAt }) => (deleted ? '-' : (expiresAt ?? 'never')) },
  { title: 'DELETED', value: ({ deleted }) => (deleted ? 'yes' : 'no') },
  { title: 'VALUE', value: ({ deleted, value }) => (deleted ? '-' : previewOf(bufferOf(value))) },
];

const PREVIEW_CHARACTERS = 60;
/**
 * A character takes up to four bytes of UTF-8. One extra character reveals whether the preview is truncated.
 */
const PREVIEW_BYTES = 4 * (PREVIEW_CHARACTERS + 1);

function previewOf(value: Buffer): string {
  if (value.length === 0) return '(empty)';
  if (value.includes(0) || !isUtf8(value)) return '(binary)';
  const characters = Array.from(value.toString('utf8', 0, PREVIEW_BYTES));
  // A preview is for human readers, so it is escaped even in a pipe.
  const shown = printable(characters.slice(0, PREVIEW_CHARACTERS).join(''));
  return characters.length > PREVIEW_CHARACTERS ? `${shown}...` : shown;
}
