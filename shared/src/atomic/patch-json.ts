/**
 * Splits JSON text into the texts of its parts. `JSON.parse` would round numbers, such as 64-bit ids, that a
 * patch must leave as they were written. Every function expects valid JSON without surrounding whitespace.
 */

/** Returns the members of an object by name. Of two with one name the last counts, as in `JSON.parse`. */
export function membersOf(object: string): Map<string, string> {
  const members = new Map<string, string>();
  for (let at = skipSpace(object, 1); at < object.length - 1;) {
    const nameEnd = endOfString(object, at);
    const name = object.slice(at, nameEnd);
    const start = object.indexOf(':', nameEnd) + 1;
    const end = endOfItem(object, start);
    members.set(
      name.includes('\\') ? (JSON.parse(name) as string) : name.slice(1, -1),
      object.slice(start, end).trim(),
    );
    at = skipSpace(object, end + 1);
  }
  return members;
}

export function elementsOf(array: string): string[] {
  const elements: string[] = [];
  for (let at = skipSpace(array, 1); at < array.length - 1;) {
    const end = endOfItem(array, at);
    elements.push(array.slice(at, end).trim());
    at = end + 1;
  }
  return elements;
}

const SPACE = 0x20;
const QUOTE = 0x22;
const COMMA = 0x2c;
const OPEN_BRACKET = 0x5b;
const BACKSLASH = 0x5c;
const CLOSE_BRACKET = 0x5d;
const OPEN_BRACE = 0x7b;
const CLOSE_BRACE = 0x7d;

function skipSpace(text: string, start: number): number {
  let at = start;
  while (text.charCodeAt(at) <= SPACE) at++;
  return at;
}

/** Returns the position of the comma or bracket that ends a member or element. */
function endOfItem(text: string, start: number): number {
  let depth = 0;
  for (let at = start; at < text.length; at++) {
    const code = text.charCodeAt(at);
    if (code === QUOTE) at = endOfString(text, at) - 1;
    else if (code === OPEN_BRACKET || code === OPEN_BRACE) depth++;
    else if (code === COMMA && depth === 0) return at;
    else if (code === CLOSE_BRACKET || code === CLOSE_BRACE) {
      if (depth === 0) return at;
      depth--;
    }
  }
  return text.length;
}

/** Returns the position after the closing quote. */
function endOfString(text: string, start: number): number {
  for (let at = start + 1; at < text.length; at++) {
    const code = text.charCodeAt(at);
    if (code === QUOTE) return at + 1;
    if (code === BACKSLASH) at++;
  }
  return text.length;
}
