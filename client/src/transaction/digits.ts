import { fromUtf8, isBytes, toUtf8 } from '../bytes.ts';
import { cannotStore } from '../codec.ts';
import {
  type Origin,
  type Path,
  placeOf,
  plainText,
  type Speller,
  spellerOf,
  StoredNumbers,
} from '../json-numbers.ts';
import { ROUND_ALIKE, Unstorable } from '../json.ts';
import { patchBody } from '../raw.ts';
import type { PatchOperation } from '../types.ts';
import type { Named, Target } from './handles.ts';

/** Returns the bytes of a step. Only the digits of their numbers can still change, by a later `check`. */
export type Draft = () => Uint8Array;

/** Stands for a number. JSON has this character only as an escape. */
const GAP = '\0';

interface Source {
  readonly path: string;
  readonly numbers: StoredNumbers;
}

/** Encodes the steps of a transaction with the digits of all values that it has read or checked. */
export class Digits {
  readonly #known: Source[] = [];
  readonly #checked: Source[] = [];
  readonly #origins = new WeakMap<object, Origin>();
  readonly #parsed = new WeakMap<Uint8Array, StoredNumbers>();

  /** Notes the result of a get, for the steps that follow it. */
  read({ path }: Named, bytes: Uint8Array, value: unknown): void {
    const numbers = this.#parsed.get(bytes) ?? new StoredNumbers([bytes]);
    this.#parsed.set(bytes, numbers);
    this.#known.push({ path, numbers });
    // The loop also visits what it appends, because a value can be nested too deeply for recursion.
    const parts = [{ part: value, place: '' }];
    for (const { part, place } of parts) {
      if (typeof part !== 'object' || part === null || isBytes(part) || this.#origins.has(part)) continue;
      this.#origins.set(part, { source: numbers, place });
      for (const [name, inner] of Object.entries(part))
        if (typeof inner === 'object')
          parts.push({ part: inner, place: placeOf([Array.isArray(part) ? 0 : name], place) });
    }
  }

  /** The same for an entry. The caller had it all along, so it also counts for the steps before its check. */
  check(at: Named, bytes: Uint8Array, value: unknown): void {
    this.read(at, bytes, value);
    this.#checked.push(...this.#known.slice(-1));
  }

  value(target: Target, value: unknown): Draft {
    return this.#draft(target, target.path, (numbers) => target.codec.encodeWith(value, target, numbers));
  }

  patch(target: Target, operations: readonly PatchOperation[]): Draft {
    return this.#draft(target, undefined, (numbers) =>
      patchBody(operations, {
        spell(number, [, index, field, ...inner], holder) {
          if (field !== 'value') return plainText(number);
          const path = [operations[Number(index)]?.path ?? [], inner].flat();
          return numbers.spell(number, path, inner.length > 0 ? holder : undefined);
        },
      }),
    );
  }

  /** `replaced` is the path of the key whose whole value the bytes replace. */
  #draft(at: Named, replaced: string | undefined, encode: (numbers: Speller) => Uint8Array): Draft {
    const [known, checks] = [[...this.#known], this.#checked.length];
    const speller = (): Speller => {
      const sources = [...this.#checked.slice(checks), ...known];
      const own = sources.findLast(({ path }) => path === replaced)?.numbers;
      const all = [...new Set(sources.map(({ numbers }) => numbers))];
      return spellerOf({ own, all, origins: this.#origins });
    };
    const gaps: [number: number, path: Path, holder: object | undefined][] = [];
    const first = speller();
    const template = encode({
      spell(number, path, holder) {
        const text = first.spell(number, path, holder);
        // The encoder decides at once what cannot be stored.
        if (text === undefined || !Number.isFinite(number)) return text;
        gaps.push([number, [...path], holder]);
        return GAP;
      },
    });
    if (gaps.length === 0) return () => template;
    return () => {
      const numbers = speller();
      const texts = gaps.map(([number, path, holder]) => {
        const text = numbers.spell(number, path, holder);
        if (text === undefined) throw cannotStore(at, new Unstorable(ROUND_ALIKE, path));
        return text;
      });
      const parts = fromUtf8(template)?.split(GAP) ?? [];
      return toUtf8(parts.map((part, index) => part + (texts[index] ?? '')).join(''));
    };
  }
}
