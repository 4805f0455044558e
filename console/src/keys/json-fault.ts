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

/** Throws a `JsonFault` unless the text is JSON. */
export function checkJson(text: string): void {
  let at = 0;
  const match = (pattern: RegExp): boolean => {
    pattern.lastIndex = at;
    if (!pattern.test(text)) return false;
    at = pattern.lastIndex;
    return true;
  };
  const take = (character: string): boolean => match(SPACE) && text[at] === character && ++at > 0;
  const need = (isThere: boolean, expected: string): void => {
    if (!isThere) throw new JsonFault(text, at, expected);
  };
  const string = (): boolean => {
    if (!(match(SPACE) && match(OPEN_STRING))) return false;
    need(text[at] === '"', text[at] === '\\' ? 'a valid escape' : 'a closing quote');
    at++;
    return true;
  };
  /** The closing bracket of each open object or array. Recursion would overflow on deep nesting. */
  const open: string[] = [];
  do {
    if (open.at(-1) === '}') {
      need(string(), 'a name in double quotes');
      need(take(':'), 'a colon');
    }
    const closing = take('{') ? '}' : take('[') ? ']' : undefined;
    if (closing === undefined) need(string() || match(SCALAR), 'a value');
    else if (!take(closing)) {
      open.push(closing);
      continue;
    }
    while (open.length > 0 && !take(',')) {
      const last = open.pop() as string;
      need(take(last), `a comma or ${last}`);
    }
  } while (open.length > 0);
  need(match(SPACE) && at === text.length, 'the end of the text');
}
