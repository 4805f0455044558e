/**
 * The digits of the numbers in stored JSON. JavaScript reads each number as a double, so writing a value back
 * would round a 64-bit id and turn `1.0` into `1`, also in fields that the application never looked at.
 *
 * An integer beyond 2^53 keeps its digits wherever it moves, since nothing else is likely to equal it. Any other
 * number keeps them while it stays in its field. Positions in arrays do not count, because elements shift.
 */
export class StoredNumbers {
  /** The spellings of each number, by `keyOf`. */
  readonly #spellings = new Map<string, Set<string>>();

  constructor(documents: readonly string[]) {
    const numbers = documents.flatMap((json) => numbersOf(json));
    if (numbers.every(({ text }) => isPlain(text))) return;
    for (const { text, place } of numbers) this.#add(keyOf(Number(text), place), text);
  }

  /**
   * The text for a number in a new value. Undefined if it stands for several stored numbers, which JavaScript
   * cannot tell apart.
   */
  spell(number: number, path: readonly (string | number)[]): string | undefined {
    if (this.#spellings.size === 0) return plainText(number);
    const place = path.map((step) => (typeof step === 'string' ? JSON.stringify(step) : '*')).join('');
    const found = this.#spellings.get(keyOf(number, place)) ?? [];
    const [first = plainText(number), ...others] = found;
    if (others.some((other) => decimalOf(other) !== decimalOf(first))) return undefined;
    // Of 1 and 1.0 in one array, a reader that expects an integer accepts only the first.
    return others.find(isPlain) ?? first;
  }

  #add(key: string, text: string): void {
    this.#spellings.set(key, (this.#spellings.get(key) ?? new Set<string>()).add(text));
  }
}

/** `JSON.stringify` would write -0 as 0. */
const plainText = (number: number): string => (Object.is(number, -0) ? '-0' : `${number}`);
const isPlain = (text: string): boolean => plainText(Number(text)) === text;
const keyOf = (number: number, place: string): string =>
  Math.abs(number) > Number.MAX_SAFE_INTEGER ? `${number}` : `${plainText(number)} ${place}`;

/** One text for all spellings of a number: its significant digits and its exponent. */
function decimalOf(text: string): string {
  const [mantissa = '', exponent = '0'] = text.toLowerCase().split('e');
  const [whole = '', fraction = ''] = mantissa.replace('-', '').split('.');
  const digits = (whole + fraction).replace(/^0+/, '');
  let end = digits.length;
  while (digits[end - 1] === '0') end--;
  return end === 0 ? '0' : `${digits.slice(0, end)}e${Number(exponent) + digits.length - fraction.length}`;
}

/** The numbers in valid JSON. A place is the quoted names that lead to the number, with `*` for each array. */
function numbersOf(json: string): { readonly text: string; readonly place: string }[] {
  const numbers = [];
  const containers: string[] = [];
  const token = /-?\d[\d.eE+-]*|["{}[\]:]/g;
  let place = '';
  let lastString = '';
  for (let found = token.exec(json); found !== null; found = token.exec(json)) {
    const [text] = found;
    if (text === '"') {
      let end = found.index + 1;
      while (end < json.length && json[end] !== '"') end += json[end] === '\\' ? 2 : 1;
      lastString = json.slice(found.index, end + 1);
      token.lastIndex = end + 1;
    } else if (text === ':') place = `${containers.at(-1)}${JSON.stringify(JSON.parse(lastString))}`;
    else if (text === '}' || text === ']') place = containers.pop() ?? '';
    else if (text === '{' || text === '[') {
      containers.push(place);
      if (text === '[') place += '*';
    } else numbers.push({ text, place });
  }
  return numbers;
}
