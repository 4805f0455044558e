/** What the beginning of the input shows of the JSON object that it begins with. */
export interface Outline {
  /** The object, or as much of its beginning as is valid. */
  readonly value: Readonly<Record<string, unknown>>;
  /** `open`: the object runs to the end of the text. `damaged`: it is not valid JSON. */
  readonly state: 'closed' | 'open' | 'damaged';
  /** Other text or another record follows it. */
  readonly isFollowed: boolean;
}

export function outlineOf(text: string): Outline {
  const { end, state } = scan(text);
  const isFollowed =
    state === 'damaged' ? /[\r\n]\{/.test(text) : /^[ \t]*(?!#|\/\/|```)\S/m.test(text.slice(end));
  const whole = state === 'closed' ? parsed(text.slice(0, end)) : undefined;
  if (whole !== undefined) return { value: whole, state, isFollowed };
  for (let length = end; length > 0; length >>= 1) {
    const value = parsed(scan(text.slice(0, length)).completed());
    if (value !== undefined) return { value, state: state === 'closed' ? 'damaged' : state, isFollowed };
  }
  return { value: {}, state: 'damaged', isFollowed };
}

/** Follows strings and brackets to the end of the object. `completed` cuts the text after a whole value and closes its brackets. */
function scan(text: string): { end: number; state: Outline['state']; completed: () => string } {
  const closers: string[] = [];
  let cut = 0;
  let previous = ':';
  let inString = false;
  const result = (end: number, state: Outline['state']) => ({
    end,
    state,
    completed: () => text.slice(0, cut) + closers.toReversed().join(''),
  });
  for (let at = 0; at < text.length; at++) {
    const char = text.charAt(at);
    if (inString) {
      if (char === '\n' || char === '\r') return result(at, 'damaged');
      if (char === '\\') at++;
      inString = char !== '"';
      continue;
    }
    if (char <= ' ') continue;
    if (char === '{' || char === '[') {
      if (previous !== ':' && closers.at(-1) === '}') return result(at, 'damaged');
      closers.push(char === '{' ? '}' : ']');
      cut = at + 1;
    } else if (char === '}' || char === ']') {
      closers.pop();
      cut = at + 1;
      if (closers.length === 0) return result(cut, 'closed');
    } else if (char === ',') cut = at;
    inString = char === '"';
    previous = char;
  }
  return result(text.length, 'open');
}

function parsed(object: string): Record<string, unknown> | undefined {
  try {
    return JSON.parse(object);
  } catch (error) {
    if (error instanceof SyntaxError) return undefined;
    throw error;
  }
}
