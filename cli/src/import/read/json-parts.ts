/** Cuts JSON that is known to be valid into the text of its parts, so that no part is parsed and printed again. */

/** The text of each member of an object, by name. As in JSON.parse, the last of two equal names counts. */
export function membersOf(object: string): Map<string, string> {
  const parts = partsOf(object);
  const members = new Map<string, string>();
  for (let i = 0; i + 1 < parts.length; i += 2) members.set(JSON.parse(parts[i] ?? ''), parts[i + 1] ?? '');
  return members;
}

/** The text of each element of an array, or of the names and values of an object in turn. */
export function partsOf(json: string): string[] {
  const parts: string[] = [];
  let depth = 0;
  let start = 0;
  for (let at = 0; at < json.length; at++) {
    const char = json[at];
    const isClosing = char === '}' || char === ']';
    if (isClosing) depth--;
    const endsPart = isClosing ? depth === 0 : depth === 1 && (char === ',' || char === ':');
    if (char === '"') {
      at = closingQuote(json, at);
    } else if (char === '{' || char === '[') {
      depth++;
      if (depth === 1) start = at + 1;
    } else if (endsPart) {
      const part = json.slice(start, at).trim();
      if (part !== '') parts.push(part);
      start = at + 1;
    }
  }
  return parts;
}

function closingQuote(json: string, opening: number): number {
  for (let at = json.indexOf('"', opening + 1); at !== -1; at = json.indexOf('"', at + 1)) {
    let backslashes = 0;
    while (json[at - 1 - backslashes] === '\\') backslashes++;
    if (backslashes % 2 === 0) return at;
  }
  return json.length;
}
