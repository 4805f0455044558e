/** Where a text stops being JSON. The errors of JSON.parse often give no position, and may quote a secret. */
export class JsonFault extends Error {
  /** The index of the first character that does not fit. */
  readonly at: number;

  constructor(message: string, at: number) {
    super(message);
    this.at = at;
  }
}

const SPACE = /[ \t\n\r]*/y;
const SCALAR = /-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?|true|false|null/y;
/** A string without its closing quote. */
const OPEN_STRING = /"(?:[ !#-[\]-\uffff]+|\\["\\/bfnrt]|\\u[0-9a-fA-F]{4})*/y;

/** What looks right to the person who typed or pasted it. */
const SLIPS = [
  [/[#/]/, 'a comment'],
  [/[\u2018-\u201f]/, 'a curly quote'],
  [/[\u00a0\u2000-\u200b\u202f\ufeff]/, 'an invisible character'],
] as const;

const CLOSING = { '{': '}', '[': ']' } as const;

/** An object or array whose end is still to come. */
interface Open {
  readonly closing: string;
  /** Where it begins. */
  readonly at: number;
  /** The name or index of the member that is being read. */
  member: string | number;
}

/**
 * Parses JSON that a person has typed, perhaps with a byte order mark. Throws a `JsonFault`. `onValue` is called for each
 * value before any is built, so it can refuse a text by throwing.
 */
export function parseJsonText(
  text: string,
  reviver?: Parameters<typeof JSON.parse>[1],
  onValue?: () => void,
): unknown {
  if (text.slice(0, 4).includes('\0')) throw new JsonFault('it seems to be UTF-16, so save it as UTF-8', 0);
  scanJson(withoutMark(text), onValue);
  return JSON.parse(withoutMark(text), reviver);
}

/** Returns the line and column of a member of valid JSON. For a missing one, it returns those of the nearest parent. */
export function placeOfMember(marked: string, path: readonly PropertyKey[]): string {
  const text = withoutMark(marked);
  let found = 0;
  scanJson(text, (open, at) => {
    if (open.every(({ member }, depth) => member === path[depth])) found = at;
  });
  return placeOf(text, found);
}

/** Describes the first name that an object of valid JSON has twice. JSON.parse drops the earlier value. */
export function repeatedName(marked: string): string | undefined {
  const text = withoutMark(marked);
  const seen = new Map<string, number>();
  let repeat: string | undefined;
  scanJson(text, (open, at) => {
    const id = `${open.at(-1)?.at} ${open.at(-1)?.member}`;
    const earlier = seen.get(id);
    if (earlier !== undefined)
      repeat ??= `${placeOf(text, at)} repeats the name at ${placeOf(text, earlier)}, and only the last value counts`;
    seen.set(id, at);
  });
  return repeat;
}

function withoutMark(text: string): string {
  return text.replace(/^\uFEFF/, '');
}

function placeOf(text: string, at: number): string {
  const before = text.slice(0, at);
  const lineEnd = /\r\n?|\n/g;
  let [line, lineStart] = [1, 0];
  while (lineEnd.test(before)) [line, lineStart] = [line + 1, lineEnd.lastIndex];
  return `line ${line}, column ${at - lineStart + 1}`;
}

/** Throws a `JsonFault` unless the text is JSON. `visit` learns where each value begins, or its name if it has one. */
export function scanJson(text: string, visit?: (open: readonly Open[], at: number) => void): void {
  const scanner = new Scanner(text);
  // Recursion would overflow on deep nesting.
  const open: Open[] = [];
  // Each turn reads one value, or only the opening bracket of one that has members.
  do {
    const at = scanner.skipSpace();
    const parent = open.at(-1);
    if (parent !== undefined)
      parent.member = parent.closing === '}' ? scanner.readName() : Number(parent.member) + 1;
    visit?.(open, at);
    const closing = scanner.readValueOrOpening();
    if (closing === undefined) closeUntilComma(scanner, open);
    else open.push({ closing, at, member: -1 });
  } while (open.length > 0);
  scanner.readEnd();
}

/** After a value, either a comma leads to the next one, or its object or array ends, which is a value too. */
function closeUntilComma(scanner: Scanner, open: Open[]): void {
  for (let last = open.at(-1); last !== undefined; last = open.at(-1)) {
    if (scanner.takeComma(last.closing)) return;
    if (!scanner.take(last.closing)) throw scanner.fault(`a comma or ${last.closing}`);
    open.pop();
  }
}

/** Moves through a text. A method named `take` or `match` moves past something if it is there, and says whether it was. */
class Scanner {
  private readonly text: string;
  private at = 0;

  constructor(text: string) {
    this.text = text;
  }

  /** Returns the index of the next character. */
  skipSpace(): number {
    this.match(SPACE);
    return this.at;
  }

  readName(): string {
    const start = this.at;
    if (!this.takeString()) throw this.fault('a name in double quotes');
    const name = JSON.parse(this.text.slice(start, this.at)) as string;
    if (!this.take(':')) throw this.fault('a colon');
    return name;
  }

  /** Returns the closing bracket if the value is an object or an array with members, which are still unread. */
  readValueOrOpening(): string | undefined {
    for (const [opening, closing] of Object.entries(CLOSING))
      if (this.take(opening)) return this.take(closing) ? undefined : closing;
    if (this.takeString() || this.match(SCALAR)) return undefined;
    throw this.fault('a value');
  }

  readEnd(): void {
    this.match(SPACE);
    if (this.at < this.text.length) throw this.fault('the end of the text');
  }

  take(character: string): boolean {
    this.match(SPACE);
    if (this.text[this.at] !== character) return false;
    this.at++;
    return true;
  }

  takeComma(closing: string): boolean {
    const at = this.skipSpace();
    if (!this.take(',')) return false;
    if (this.take(closing)) throw new JsonFault(`${placeOf(this.text, at)} has a trailing comma`, at);
    return true;
  }

  fault(expected: string): JsonFault {
    const slip = SLIPS.find(([pattern]) => pattern.test(this.text[this.at] ?? ''));
    const found = slip === undefined ? '' : `, not ${slip[1]}`;
    return new JsonFault(`${placeOf(this.text, this.at)} needs ${expected}${found}`, this.at);
  }

  private takeString(): boolean {
    this.match(SPACE);
    if (!this.match(OPEN_STRING)) return false;
    const next = this.text[this.at];
    if (next !== '"') throw this.fault(next === '\\' ? 'a valid escape' : 'a closing quote');
    this.at++;
    return true;
  }

  private match(pattern: RegExp): boolean {
    pattern.lastIndex = this.at;
    if (!pattern.test(this.text)) return false;
    this.at = pattern.lastIndex;
    return true;
  }
}
