import { type FieldPath, formatFieldPath } from '../fields.ts';
import { InputError } from './record.ts';

const NAME_BYTES_MAX = 4096;
const LEFT_OUT_MAX = 10;

/**
 * Follows the JSON around the records, such as `{"data": ` and `, "next": null}`, and tells where the array or object at
 * `path` opens. It keeps only the name that it is reading, so the fields that it passes may have any size.
 */
export class JsonEnvelope {
  /** The first fields beside the records. */
  readonly leftOut = new Set<string>();
  readonly #path: FieldPath;
  readonly #isOnlyOne: boolean;
  #hasBegun = false;
  #depth = 0;
  /** How many of the open brackets lie on the path. */
  #depthOnPath = 0;
  #string: number[] = [];
  #inString = false;
  #escaped = false;
  /** The value that comes next lies on the path. */
  #isNextOnPath = false;
  #isFound = false;

  /** `isOnlyOne`: the path was a guess that holds only if no other object follows. */
  constructor(path: FieldPath, { isOnlyOne }: { readonly isOnlyOne: boolean }) {
    this.#isOnlyOne = isOnlyOne;
    this.#path = path;
  }

  get inString(): boolean {
    return this.#inString;
  }

  /** Takes a byte outside the records, other than white space between tokens. Returns whether it opens the records. */
  opensRecords(byte: number, line: number): boolean {
    if (this.#inString) {
      this.#inString = this.#escaped || byte !== 0x22;
      this.#escaped = !this.#escaped && byte === 0x5c;
      if (this.#inString && this.#string.length < NAME_BYTES_MAX) this.#string.push(byte);
      return false;
    }
    const char = String.fromCodePoint(byte);
    const isOnPath = this.#depth === 0 || this.#isNextOnPath;
    this.#isNextOnPath = false;
    if (this.#depth === 0 && this.#hasBegun && this.#isOnlyOne && char === '{') {
      const option = this.#path.length === 0 ? '--format map' : `--records "${formatFieldPath(this.#path)}"`;
      throw new InputError(
        `another JSON object begins on line ${line}. Give ${option} to read it like the first, or --format ndjson if each line is a record`,
      );
    }
    this.#hasBegun = true;
    if (char === '{' || char === '[') return this.#open(char, isOnPath);
    if (this.#depth === 0)
      throw new InputError(`line ${line} has text outside its JSON object. Check the brackets before it`);
    if (char === '"') {
      this.#inString = true;
      this.#string = [];
    } else if (char === ':' && this.#depth === this.#depthOnPath) {
      const name = nameOf(Buffer.from(this.#string).toString());
      this.#isNextOnPath = name === this.#path[this.#depth - 1];
      if (!this.#isNextOnPath && this.leftOut.size < LEFT_OUT_MAX) this.leftOut.add(name);
    } else if (char === '}' || char === ']') {
      this.#depthOnPath = Math.min(this.#depthOnPath, --this.#depth);
      if (this.#depth === 0) this.#checkFound(line);
    }
    return false;
  }

  end(line: number): void {
    if (this.#depth > 0) throw cutOff('object', `at line ${line}`);
  }

  #open(bracket: string, isOnPath: boolean): boolean {
    if (isOnPath && this.#depth === this.#path.length) {
      this.#isFound = true;
      return true;
    }
    this.#depth++;
    if (isOnPath && bracket === '{') this.#depthOnPath = this.#depth;
    return false;
  }

  #checkFound(line: number): void {
    if (!this.#isFound) {
      const others = [...this.leftOut].map((name) => `"${name}"`).join(', ');
      throw new InputError(
        `the JSON that ends on line ${line} has no array or object "${formatFieldPath(this.#path)}"` +
          `${others === '' ? '' : `, but it has ${others}`}. Check --records`,
      );
    }
    this.#isFound = false;
  }
}

export function cutOff(what: 'array' | 'object', where: string): InputError {
  return new InputError(
    `its JSON ${what} ends ${where}, without "${what === 'array' ? ']' : '}'}". The file is cut off, or lacks a quote or a bracket`,
  );
}

/** A name with an invalid escape stays as it is spelled. */
function nameOf(spelled: string): string {
  return spelled.replaceAll(/\\(?:u[\da-fA-F]{4}|["\\/bfnrt])/g, (escape) => JSON.parse(`"${escape}"`));
}
