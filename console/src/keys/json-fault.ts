/** Where a text stops being JSON. Browsers word this differently, and often give no position. */
export class JsonFault extends Error {
  /** The index of the first character that does not fit. */
  readonly at: number;

  constructor(text: string, at: number, expected: string) {
    const lines = text.slice(0, at).split('\n');
    const place = `line ${lines.length}, column ${(lines.at(-1)?.length ?? 0) + 1}`;
    super(`The value is not valid JSON: ${place} needs ${expected}. Correct it, or change the content type.`);
    this.at = at;
  }
}

const SPACE = /[ \t\n\r]*/y;
const SCALAR = /-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?|true|false|null/y;
/** A string without its closing quote. */
const OPEN_STRING = /"(?:[ !#-[\]-\uffff]+|\\["\\/bfnrt]|\\u[0-9a-fA-F]{4})*/y;

const CLOSING = { '{': '}', '[': ']' } as const;

/** Throws a `JsonFault` unless the text is JSON. */
export function checkJson(text: string): void {
  const scanner = new Scanner(text);
  /** The closing bracket of each open object or array. Recursion would overflow on deep nesting. */
  const open: string[] = [];
  // Each turn reads one value, or only the opening bracket of one that has members.
  do {
    if (open.at(-1) === '}') scanner.readName();
    const closing = scanner.readValueOrOpening();
    if (closing === undefined) closeUntilComma(scanner, open);
    else open.push(closing);
  } while (open.length > 0);
  scanner.readEnd();
}

/** After a value, either a comma leads to the next one, or its object or array ends, which is a value too. */
function closeUntilComma(scanner: Scanner, open: string[]): void {
  for (let closing = open.at(-1); closing !== undefined; closing = open.at(-1)) {
    if (scanner.take(',')) return;
    if (!scanner.take(closing)) throw scanner.fault(`a comma or ${closing}`);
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

  readName(): void {
    if (!this.takeString()) throw this.fault('a name in double quotes');
    if (!this.take(':')) throw this.fault('a colon');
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

  fault(expected: string): JsonFault {
    return new JsonFault(this.text, this.at, expected);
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
