import { CST, isNode, isPair, type Node, type YAMLMap, type YAMLSeq } from 'yaml';
import { tokensOf, withLineFeeds } from './lenient.ts';

/** Changes of a YAML text that leave all other characters, and keep the comments of what they remove. */

export interface Splice {
  readonly start: number;
  readonly end: number;
  readonly text: string;
}

type Span = Pick<Splice, 'start' | 'end'>;

/** Two splices of one node, as through an alias, count once. */
export function spliced(text: string, splices: readonly Splice[]): string {
  return [...new Map(splices.map((each) => [each.start, each])).values()]
    .toSorted((a, b) => b.start - a.start)
    .reduce((result, each) => result.slice(0, each.start) + each.text + result.slice(each.end), text);
}

export function replacement(text: string, node: Node, source: string): Splice {
  const [start = 0, after = 0] = node.range ?? [];
  // The range of a block scalar includes the comment in its header, and its last line break.
  const span = { start, end: start + text.slice(start, after).trimEnd().length };
  return { ...span, text: [source, ...commentsIn(text, span).map((each) => each.text)].join(' ') };
}

export function removal(text: string, collection: YAMLMap | YAMLSeq, index: number): Splice {
  const spanAt = (at: number): Span => spanOfItem(text, collection, at);
  const own = spanAt(index);
  const lineStart = startOfLine(text, own.start);
  const indent = ' '.repeat(own.start - lineStart);
  const lineBreak = text.includes('\r\n') ? '\r\n' : text.includes('\r') ? '\r' : '\n';
  const cut = (span: Span, format: (comment: string) => string): Splice => ({
    ...span,
    text: commentsIn(text, span)
      .map((comment) => format(comment.text))
      .join(''),
  });
  if (collection.flow !== true)
    return cut(
      { start: lineStart, end: startOfNextLine(text, own.end) },
      (each) => indent + each + lineBreak,
    );
  // One comma goes with the item.
  if (index + 1 < collection.items.length)
    return cut({ start: own.start, end: spanAt(index + 1).start }, (each) => each + lineBreak + indent);
  const start = index === 0 ? own.start : spanAt(index - 1).end;
  return cut({ start, end: own.end }, (each) => ` ${each}${lineBreak}${indent}`);
}

/** Removes those of the unwanted comments that have a line of their own. */
export function commentRemovals(text: string, isUnwanted: (comment: string) => boolean): Splice[] {
  return commentsIn(text, { start: 0, end: text.length })
    .filter(
      (each) => isUnwanted(each.text) && text.slice(startOfLine(text, each.start), each.start).trim() === '',
    )
    .map(({ start, end }) => ({
      start: startOfLine(text, start),
      end: startOfNextLine(text, end),
      text: '',
    }));
}

const LEADING: ReadonlySet<string> = new Set(['seq-item-ind', 'explicit-key-ind', 'anchor', 'tag']);
const BLANK: ReadonlySet<string | null> = new Set(['space', 'newline', 'comment']);

/** From an item's dash, anchor or key to the last character of its value. */
function spanOfItem(text: string, collection: YAMLMap | YAMLSeq, index: number): Span {
  const item = collection.items[index];
  const nodes = (isPair(item) ? [item.key, item.value] : [item]).filter(isNode);
  const source = collection.srcToken;
  const tokens = CST.isCollection(source) ? (source.items[index]?.start ?? []) : [];
  const start = tokens.find(({ type }) => LEADING.has(type))?.offset ?? nodes[0]?.range?.[0] ?? 0;
  const after = nodes.at(-1)?.range?.[1] ?? start;
  const last = tokensOf(text).findLast(
    (each) => each.start < Math.min(after, each.end) && !BLANK.has(each.type),
  );
  return { start, end: start + text.slice(start, last?.end).trimEnd().length };
}

function commentsIn(text: string, { start, end }: Span): Splice[] {
  return tokensOf(text).filter((each) => each.type === 'comment' && each.start >= start && each.start < end);
}

function startOfLine(text: string, at: number): number {
  return Math.max(withLineFeeds(text).slice(0, at).lastIndexOf('\n') + 1, text.startsWith(CST.BOM) ? 1 : 0);
}

function startOfNextLine(text: string, at: number): number {
  return withLineFeeds(text).indexOf('\n', at) + 1 || text.length;
}
