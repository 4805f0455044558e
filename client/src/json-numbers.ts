import { fromUtf8, parseJson } from './bytes.ts';

export type Path = readonly (string | number)[];

export interface Speller {
  /**
   * The text for a number in a new value, where `holder` is the object or array that it is in. Undefined if it stands
   * for several stored numbers, which JavaScript cannot tell apart.
   */
  spell(number: number, path: Path, holder: object | undefined): string | undefined;
}

/** Where a read has found an object or array. */
export interface Origin {
  readonly source: StoredNumbers;
  readonly place: string;
}

export interface Sources {
  /** The value that the new one replaces. */
  readonly own: StoredNumbers | undefined;
  /** Every value from which the new one may have been made. */
  readonly all: readonly StoredNumbers[];
  readonly origins?: WeakMap<object, Origin>;
}

/**
 * Gives the numbers of one new value their stored digits. JavaScript reads each number as a double, so writing it back
 * would round a 64-bit id and turn `1.0` into `1`, also in fields that the application never looked at.
 *
 * A number keeps its digits while it stays in its field, or in the object in which it was read. Positions in arrays do
 * not count, because elements shift. A long number keeps them wherever it moves, since nothing else is likely to equal it.
 */
export function spellerOf({ own, all, origins }: Sources): Speller {
  let arePlain: boolean | undefined;
  const uses = new Map<Spellings, number>();
  const isUsedUp = (stored: Spellings): boolean => {
    const count = (uses.get(stored) ?? 0) + 1;
    uses.set(stored, count);
    return count > stored.count;
  };
  return {
    spell(number, path, holder) {
      arePlain ??= all.every((source) => source.isPlain);
      if (arePlain) return plainText(number);
      const origin = holder && origins?.get(holder);
      const home = origin?.source ?? own;
      const inPlace = home?.at(number, origin ? placeOf(path.slice(-1), origin.place) : placeOf(path));
      if (isId(number)) {
        // If a list has more of an id than before, one of them may be another id from elsewhere.
        const sources = home && inPlace && !isUsedUp(inPlace) ? [home] : all;
        const text = choose(
          number,
          sources.flatMap((source) => source.anywhere(number)),
        );
        // From another key, an integer takes only digits that it lacks, and no spelling such as `1e+16`.
        const isRespelled =
          !inPlace && text !== undefined && decimalOf(text) === decimalOf(plainText(number));
        return isRespelled && !own?.anywhere(number).length ? plainText(number) : text;
      }
      if (inPlace) return choose(number, [...inPlace.texts]);
      // An unrelated 1 must not become `1.0`, which a reader of integers refuses.
      if (Number.isInteger(number)) return plainText(number);
      const copied = all.flatMap((source) =>
        isLong(number) ? source.anywhere(number) : source.named(number, placeOf(path.slice(-1))),
      );
      return choose(number, copied) ?? plainText(number);
    },
  };
}

function choose(number: number, [first = plainText(number), ...others]: string[]): string | undefined {
  if (others.some((other) => decimalOf(other) !== decimalOf(first))) return undefined;
  // Of 1 and 1.0 in one array, a reader that expects an integer accepts only the first.
  return others.find(isPlain) ?? first;
}

/** Stored numbers that JavaScript reads as the same. */
interface Spellings {
  readonly texts: Set<string>;
  count: number;
}

/** The digits of the numbers in a stored JSON value, or in the siblings of one. */
export class StoredNumbers {
  readonly #documents: readonly Uint8Array[];
  #found: readonly Found[] | undefined;
  #isPlain: boolean | undefined;
  #index: Map<string, Spellings> | undefined;

  /** It parses them only when a new value needs that. */
  constructor(documents: readonly Uint8Array[]) {
    this.#documents = documents;
  }

  /** JavaScript would write every number as it is stored. */
  get isPlain(): boolean {
    this.#isPlain ??= this.#numbers.every(({ text }) => isPlain(text));
    return this.#isPlain;
  }

  at(number: number, place: string): Spellings | undefined {
    return this.#find(number, `at ${place}`);
  }

  anywhere(number: number): string[] {
    return [...(this.#find(number, 'anywhere')?.texts ?? [])];
  }

  /** The spellings in all fields of this name. */
  named(number: number, name: string): string[] {
    return [...(this.#find(number, `named ${name}`)?.texts ?? [])];
  }

  get #numbers(): readonly Found[] {
    this.#found ??= this.#documents
      .map((bytes) => fromUtf8(bytes) ?? '')
      .flatMap((text) => (parseJson(text) === undefined ? [] : numbersOf(text)));
    return this.#found;
  }

  #find(number: number, where: string): Spellings | undefined {
    this.#index ??= indexOf(this.#numbers);
    return this.#index.get(`${plainText(number)} ${where}`);
  }
}

function indexOf(numbers: readonly Found[]): Map<string, Spellings> {
  const index = new Map<string, Spellings>();
  for (const { text, place, name } of numbers) {
    const number = Number(text);
    for (const where of [`at ${place}`, isLong(number) ? 'anywhere' : `named ${name}`]) {
      const key = `${plainText(number)} ${where}`;
      const spellings = index.get(key) ?? { texts: new Set(), count: 0 };
      spellings.texts.add(text);
      spellings.count++;
      index.set(key, spellings);
    }
  }
  return index;
}

/** A place is the quoted names that lead to a number, with `*` for each array. */
export function placeOf(path: Path, from = ''): string {
  return from + path.map((step) => (typeof step === 'string' ? JSON.stringify(step) : '*')).join('');
}

/** `JSON.stringify` would write -0 as 0. */
export const plainText = (number: number): string => (Object.is(number, -0) ? '-0' : `${number}`);
const isPlain = (text: string): boolean => plainText(Number(text)) === text;
const isId = (number: number): boolean => Math.abs(number) > Number.MAX_SAFE_INTEGER;
/** An id, or a fraction with more digits than a double is sure to keep. */
const isLong = (number: number): boolean =>
  isId(number) || (!Number.isInteger(number) && Number(number.toPrecision(14)) !== number);

/** One text for all spellings of a number: its significant digits and its exponent. */
function decimalOf(text: string): string {
  const [mantissa = '', exponent = '0'] = text.toLowerCase().split('e');
  const [whole = '', fraction = ''] = mantissa.replace('-', '').split('.');
  const digits = (whole + fraction).replace(/^0+/, '');
  let end = digits.length;
  while (digits[end - 1] === '0') end--;
  return end === 0 ? '0' : `${digits.slice(0, end)}e${Number(exponent) + digits.length - fraction.length}`;
}

interface Found {
  readonly text: string;
  readonly place: string;
  /** The last step of the place. */
  readonly name: string;
}

/** The numbers in valid JSON. */
function numbersOf(json: string): Found[] {
  const numbers = [];
  const containers: string[] = [];
  const token = /-?\d[\d.eE+-]*|["{}[\]:]/g;
  let place = '';
  let lastString = '';
  for (let found = token.exec(json); found !== null; found = token.exec(json)) {
    const [text] = found;
    const outer = containers.at(-1) ?? '';
    if (text === '"') {
      let end = found.index + 1;
      while (end < json.length && json[end] !== '"') end += json[end] === '\\' ? 2 : 1;
      lastString = json.slice(found.index, end + 1);
      token.lastIndex = end + 1;
    } else if (text === ':') place = outer + JSON.stringify(JSON.parse(lastString));
    else if (text === '}' || text === ']') place = containers.pop() ?? '';
    else if (text === '{' || text === '[') {
      containers.push(place);
      if (text === '[') place += '*';
    } else numbers.push({ text, place, name: place.slice(outer.length) });
  }
  return numbers;
}
