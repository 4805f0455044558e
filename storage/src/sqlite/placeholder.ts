import { APPLICATION_ID, OTHER_ENGINE_FORMAT } from './store-format.ts';

const PAGE_BYTES = 512;

/**
 * What a data directory of another engine has in place of `store.sqlite`: an empty SQLite database of a format that no
 * release can open. A release that knows only SQLite then refuses to start, instead of starting empty.
 */
export const PLACEHOLDER: Buffer = emptyDatabase();

/** The offsets are those of SQLite's file format. */
function emptyDatabase(): Buffer {
  const page = Buffer.alloc(PAGE_BYTES);
  page.write('SQLite format 3\0');
  page.writeUInt16BE(PAGE_BYTES, 16);
  // The file versions for writing and reading, the reserved bytes, and the three fixed payload fractions.
  page.set([1, 1, 0, 64, 32, 32], 18);
  page.writeUInt32BE(OTHER_ENGINE_FORMAT, 60);
  page.writeUInt32BE(APPLICATION_ID, 68);
  // The schema is a leaf without cells, whose content begins at the end of the page.
  page[100] = 13;
  page.writeUInt16BE(PAGE_BYTES, 105);
  return page;
}
