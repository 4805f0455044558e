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
  const text = withLineFeeds(original);
  // Kustomize takes the last sign of `[-]` or `[a:]` for a letter.
  let masked = text.replaceAll(/(?:-|\b:)(?=[,\]}])/g, 'x');
  const tokens: Token[] = [];
  const nodes = new Map<number, Token[]>();
  let checkedTo = 0;
  let pass = lexed(masked, 0);
  for (let token = pass.next().value; token !== undefined; token = pass.next().value) {
    tokens.push(token);
    const { start } = token;
    if (start < checkedTo || !(isQuoted(token) || opens(token))) continue;
    const node = closedNodeAt(masked, start);
    checkedTo = node.at(-1)?.end ?? start;
    if (!masked.slice(start, checkedTo).includes('\n')) continue;
    nodes.set(start, node);
    masked = `${masked.slice(0, start)}"${' '.repeat(checkedTo - start - 2)}"${masked.slice(checkedTo)}`;
    tokens.length = 0;
    pass = lexed(masked, 0);
  }
  return tokens
    .flatMap((token) => (isQuoted(token) && nodes.get(token.start)) || token)
    .map((token) => ({ ...token, text: text.slice(token.start, token.end) || token.text }));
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
  for (const source of new Lexer().lex(text.slice(from))) {
    const end = MARKS.has(source) ? start : start + source.length;
    yield { type: isScalar ? 'scalar' : CST.tokenType(source), start, end, text: source };
    start = end;
    isScalar = source === CST.SCALAR;
  }
}

/** The library does not take a lone carriage return for a line break. */
export function withLineFeeds(text: string): string {
  return text.replaceAll(/\r(?!\n)/g, '\n');
}
