import { HEAD_LINES_MAX, noDataInHead } from './head.ts';

/** How many lines with text may stand above the records, unless `--header-line` points past them. */
export const TITLE_ROWS_MAX = 50;

/** Returns whether a comment may begin with this byte: `#`, `/` or a backtick. */
export function mayBeginComment(byte: number | undefined): boolean {
  return byte === 0x23 || byte === 0x2f || byte === 0x60;
}

/** `#,name` is a header and `#17` a value, but `# note` and `#a note` are comments. So is the end of a Markdown code block. */
export function isComment(line: string): boolean {
  return /^\s*(?:#+(?!#)|\/\/)(?: |$|[^,;\t|\d ]+ )|^```\s*$/.test(line);
}

/** No record of JSON begins like this. */
const JSON_COMMENT = /^[ \t]*(?:#|\/\/|```)/;

export function isJsonComment(line: Buffer): boolean {
  return line[0] !== 0x7b && JSON_COMMENT.test(line.toString('latin1', 0, 256));
}

export interface Titles {
  readonly bytes: number;
  readonly lines: number;
  readonly withText: number;
}

const NONE: Titles = { bytes: 0, lines: 0, withText: 0 };

/**
 * Finds the comments above JSON, and with `mayBeText` also other lines. What remains of a damaged record has a bracket
 * or a quote, and so is never a title. Undefined if more of the input is needed.
 */
export function titlesAboveJson(head: Buffer, complete: boolean, mayBeText: boolean): Titles | undefined {
  let lines = 0;
  let withText = 0;
  for (const { 1: line = '', 2: ending, index } of head
    .toString('latin1')
    .matchAll(/([^\r\n]*)(\r\n?|\n|$)/g)) {
    if (/^[ \t]*[[{]/.test(line)) return withText === 0 ? NONE : { bytes: index, lines, withText };
    if (ending === '') break;
    if (/[^ \t]/.test(line)) {
      const isTitle = JSON_COMMENT.test(line) || (mayBeText && !/["[\]{}]/.test(line));
      withText++;
      if (!isTitle || withText > TITLE_ROWS_MAX) return NONE;
    }
    if (++lines === HEAD_LINES_MAX) throw noDataInHead();
  }
  return complete ? NONE : undefined;
}
