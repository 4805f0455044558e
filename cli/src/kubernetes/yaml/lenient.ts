import { Composer, CST, type Document, Lexer, Parser, visit, type YAMLError } from 'yaml';

/** Makes the library accept what kustomize's parser does beyond the specification. Every offset stays that of the text. */

export interface Token {
  readonly type: string | null;
  readonly start: number;
  readonly end: number;
  readonly text: string;
}

/** Returns the first document, whose errors still include repeated keys. */
export function firstDocument(text: string): Document.Parsed | undefined {
  const parser = new Parser();
  const parts = tokensOf(text).flatMap((token) => Array.from(parser.next(token.text)));
  const composer = new Composer({ keepSourceTokens: true, merge: true, logLevel: 'error' });
  const [document] = composer.compose([...parts, ...parser.end()]);
  if (document === undefined) return undefined;
  document.errors = document.errors.filter((error) => !isTolerated(error));
  visit(document, {
    Scalar(_key, node) {
      const token = node.srcToken;
      if (token?.type !== 'double-quoted-scalar' || !token.source.includes("\\'")) return;
      const source = token.source.replaceAll(/\\./g, (escape) => (escape === "\\'" ? "'" : escape));
      // The document already has the scalar's other errors.
      node.value = CST.resolveAsScalar({ ...token, source }, false, () => undefined).value;
    },
  });
  return document;
}

function isTolerated({ message }: YAMLError): boolean {
  return message.startsWith('Comments must be separated') || message === "Invalid escape sequence \\'";
}

/**
 * Kustomize ignores indentation within quotes and brackets, which the library does only at the top of a document. So such
 * a node is lexed on its own, and the rest of the text with a blank string in its place.
 */
export function tokensOf(original: string): Token[] {
  let text = withLineFeeds(original);
  const nodes = new Map<number, Token[]>();
  for (let node = firstWrappedNode(text); node !== undefined; node = firstWrappedNode(text)) {
    const { start, end, tokens } = node;
    nodes.set(start, tokens);
    text = `${text.slice(0, start)}"${' '.repeat(end - start - 2)}"${text.slice(end)}`;
  }
  return [...lexed(text, 0)].flatMap((token) => (isQuoted(token) && nodes.get(token.start)) || token);
}

/** Finds the first node in quotes or brackets that has several lines. */
function firstWrappedNode(text: string): { start: number; end: number; tokens: Token[] } | undefined {
  for (const token of lexed(text, 0)) {
    if (!isQuoted(token) && !opens(token)) continue;
    const { start } = token;
    const tokens = closedNodeAt(text, start);
    const end = tokens.at(-1)?.end;
    if (end === undefined) return undefined;
    if (text.slice(start, end).includes('\n')) return { start, end, tokens };
  }
  return undefined;
}

/** Returns nothing for a bracket that is never closed, so that the error names a line near its start. */
function closedNodeAt(text: string, start: number): Token[] {
  const tokens = [];
  let depth = 0;
  for (const token of lexed(text, start)) {
    if (token.type === 'doc-mode') continue;
    tokens.push(token);
    depth += Number(opens(token)) - Number(closes(token));
    if (depth === 0) return tokens;
  }
  return [];
}

const isQuoted = ({ type }: Token): boolean =>
  type === 'single-quoted-scalar' || type === 'double-quoted-scalar';
const opens = ({ type }: Token): boolean => type === 'flow-map-start' || type === 'flow-seq-start';
const closes = ({ type }: Token): boolean => type === 'flow-map-end' || type === 'flow-seq-end';

/** These mark what follows, and stand for no text. */
const MARKS: ReadonlySet<string> = new Set([CST.DOCUMENT, CST.SCALAR, CST.FLOW_END]);

function* lexed(text: string, from: number): Generator<Token, undefined> {
  let start = from;
  let isScalar = false;
  // Kustomize takes the last sign of `[-]` or `[a:]` for a letter.
  const masked = text.slice(from).replaceAll(/(?:-|\b:)(?=[,\]}])/g, 'x');
  for (const source of new Lexer().lex(masked)) {
    const end = MARKS.has(source) ? start : start + source.length;
    yield {
      type: isScalar ? 'scalar' : CST.tokenType(source),
      start,
      end,
      text: text.slice(start, end) || source,
    };
    start = end;
    isScalar = source === CST.SCALAR;
  }
}

/** The library does not take a lone carriage return for a line break. */
export function withLineFeeds(text: string): string {
  return text.replaceAll(/\r(?!\n)/g, '\n');
}
