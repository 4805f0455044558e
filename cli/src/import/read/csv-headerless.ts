import { plural } from '../../output/human.ts';
import {
  columnNamed,
  declaredSeparator,
  type Layout,
  type LayoutOptions,
  SEPARATORS,
  separatorName,
  skipLines,
} from './csv-layout.ts';
import { parseRows } from './csv.ts';
import { HEAD_LINES_MAX, noDataInHead } from './head.ts';
import { InputError, isBlank } from './record.ts';
import { piecesOfHead } from './splitter.ts';
import { isComment } from './titles.ts';

/** These rows decide the separator and the number of columns, so that a title or a damaged first row fails alone. */
const SAMPLE_ROWS = 20;

/**
 * Finds the layout of a file without a header. Its columns have the given names, or else numbers from 1. Returns
 * undefined if more of the file is needed.
 */
export function headerlessLayout(
  head: Buffer,
  complete: boolean,
  options: LayoutOptions,
  bytesMax: number,
): Layout | undefined {
  const { columns, trim = false, quotes = true, usualSeparator = ',' } = options;
  const declared = declaredSeparator(head);
  const given = options.separator ?? declared;
  const firstLine = declared === undefined ? 1 : 2;
  const text = head.subarray(skipLines(head, firstLine - 1).offset);
  const sample = (separator: string) => {
    const dialect = { separator, trim, quotes };
    const lines = piecesOfHead(text, complete, { dialect, bytesMax, firstLine })
      .take(HEAD_LINES_MAX)
      .toArray();
    const pieces = lines
      .filter(({ bytes }) => !isBlank(bytes.toString()) && !isComment(bytes.toString()))
      .slice(0, SAMPLE_ROWS);
    const widths = parseRows(pieces, dialect).map((fields) =>
      typeof fields === 'string' ? 1 : widthOf(fields, columns?.length),
    );
    const isFinal = pieces.length === SAMPLE_ROWS || lines.length === HEAD_LINES_MAX;
    if (isFinal && pieces.length === 0) throw noDataInHead();
    return { dialect, rows: pieces.length, width: commonest(widths), isFinal };
  };
  const usual = sample(given ?? usualSeparator);
  const samples = given === undefined ? SEPARATORS.map(sample) : [usual];
  if (!complete && samples.some(({ isFinal }) => !isFinal)) return undefined;

  const separated = samples.filter(({ width }) => width > 1);
  const named = separated.filter(({ width }) => width === columns?.length);
  const isTsv = usualSeparator === '\t' && usual.width > 1;
  const isUsual = isTsv || columns?.length === 1;
  const [chosen = usual, rival] = isUsual ? [] : named.length > 0 ? named : separated;
  if (rival !== undefined) {
    const [a, b] = [chosen, rival].map(({ dialect }) => separatorName(dialect.separator));
    throw new InputError(`the separator of its rows may be ${a} or ${b}. Give --separator`);
  }
  const { dialect, rows, width } = chosen;
  if (rows > 0 && columns !== undefined && columns.length !== width)
    throw new InputError(
      `--columns names ${plural(columns.length, 'column')}, but most of the first rows have ${plural(width, 'field')}`,
    );
  if (rows === 0 && columns === undefined) throw new InputError('it has no rows');
  const names = columns ?? Array.from({ length: width }, (_, at) => String(at + 1));
  return {
    dialect,
    names,
    key: columnNamed(options.key, names),
    value: options.value === undefined ? undefined : columnNamed(options.value, names),
    hasHeader: false,
    isHeaderQuoted: false,
    firstLine,
    titleLines: 0,
    blankLines: 0,
  };
}

/** Empty fields beyond the named columns do not count, because some programs end each row with a separator. */
function widthOf(fields: readonly string[], named = fields.length): number {
  return fields.slice(named).every(isBlank) ? Math.min(named, fields.length) : fields.length;
}

/** Of two that are equally common, it returns the larger. */
function commonest(widths: readonly number[]): number {
  const count = (width: number) => widths.filter((each) => each === width).length;
  return widths.toSorted((a, b) => count(b) - count(a) || b - a)[0] ?? 0;
}
