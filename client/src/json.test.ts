import { isDeepStrictEqual } from 'node:util';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import * as z from 'zod';
import { fromUtf8, toUtf8 } from './bytes.ts';
import { Codec } from './codec.ts';
import { ValueError } from './errors.ts';
import { decodeJson } from './json.ts';

const AT = { bucket: 'b', key: 'k' };
const codec = new Codec<unknown>();
const encoded = (value: unknown, ...sources: string[]): string =>
  new TextDecoder().decode(
    codec.encode(
      value,
      AT,
      sources.map((each) => new TextEncoder().encode(each)),
    ),
  );

/** Values that JSON cannot hold, each with the name that its refusal must give. */
const REFUSED: [string, unknown][] = [
  ['NaN', Number.NaN],
  ['Infinity', Number.NEGATIVE_INFINITY],
  ['symbol', Symbol('s')],
  ['symbol', { [Symbol('s')]: 1 }],
  ['function', () => 1],
  ['undefined', [undefined]],
  ['hole', Array(1)],
  ['named properties', /a/.exec('a')],
  ['invalid Date', new Date(Number.NaN)],
  ['Uint8Array', Buffer.from('a')],
  ['Error', new TypeError('e')],
  ...[
    /a/,
    new Map(),
    new Set(),
    new WeakMap(),
    new WeakSet(),
    new WeakRef({}),
    Promise.resolve(),
    new ArrayBuffer(1),
    new SharedArrayBuffer(1),
    new DataView(new ArrayBuffer(1)),
    new Float64Array(1),
    new BigInt64Array(1),
    Object(1),
    Object('s'),
    Object(true),
    Object(1n),
    Object(Symbol('s')),
    [].values(),
    (function* () {})(),
    new Intl.Locale('de'),
    new URL('http://localhost'),
    new URLSearchParams('a=1'),
    new Headers(),
    new Blob([]),
    new FormData(),
    new Response(),
    new AbortController().signal,
    new DOMException('e'),
    new TextEncoder(),
    new ReadableStream(),
    new FinalizationRegistry(() => undefined),
  ].map((value): [string, unknown] => [Object.prototype.toString.call(value).slice(8, -1), value]),
];

describe('JSON values', () => {
  it('a value made of any built-in types comes back equal, or is refused with the name of the type', async () => {
    const { value } = fc.letrec((tie) => ({
      value: fc.oneof(
        { maxDepth: 4 },
        fc.oneof(
          fc.double({ noNaN: true, noDefaultInfinity: true }),
          fc.constantFrom(-0, null, true, '\ud800', 2 ** 53, 2 ** 60, 1e20, -1e21, 2n ** 60n, -(10n ** 21n)),
          fc.string({ unit: 'binary' }),
        ),
        fc.constantFrom(...REFUSED.map(([, each]) => each)),
        fc.array(tie('value'), { maxLength: 3 }),
        fc.dictionary(fc.oneof(fc.string(), fc.constant('__proto__')), tie('value'), {
          maxKeys: 3,
          noNullPrototype: true,
        }),
      ),
    }));
    const property = fc.property(value, async (given) => {
      try {
        return isDeepStrictEqual(await codec.decode(codec.encode(given, AT), AT), given);
      } catch (error) {
        if (!(error instanceof ValueError)) throw error;
        const parts = [given];
        for (const step of error.issues[0]?.path ?? [])
          parts.push(Reflect.get(parts.at(-1) as object, step as string));
        return REFUSED.some(([name, each]) => parts.includes(each) && error.message.includes(name));
      }
    });
    await fc.assert(property, { numRuns: 600, examples: REFUSED.map(([, each]) => [{ field: each }]) });
  });

  it('a Date, an undefined property and an instance of a class are stored as JSON.stringify stores them', () => {
    const point = new (class {
      x = 1;
    })();
    const value = { at: new Date(0), gone: undefined, point, money: { toJSON: () => '1.50' } };
    expect(encoded(value)).toBe(JSON.stringify(value));
  });
});

describe('long integers', () => {
  const integers = fc.oneof(
    fc.bigInt(-(2n ** 70n), 2n ** 70n),
    fc.bigInt(2n ** 53n - 9n, 2n ** 53n + 9n),
    fc.double({ min: 1e15, max: 1e20, noNaN: true }).map((number) => BigInt(`${Math.round(number)}`)),
  );

  it('any integer is read with its digits, wherever it stands', async () => {
    const property = fc.property(integers, (id) => {
      for (const json of [`${id}`, `[${id}]`, `[0,${id}]`, `{"a":${id}}`, `{"a":\n${id}}`])
        expect(encoded(decodeJson(json))).toBe(json.replace('\n', ''));
    });
    await fc.assert(property, { numRuns: 500 });
  });

  it('whatever JSON.stringify has written as a number is read as that number', async () => {
    const numbers = fc.oneof(fc.double({ min: 1e15, max: 1e22, noNaN: true }), integers.map(Number));
    await fc.assert(
      fc.property(numbers, (number) => decodeJson(JSON.stringify(number)) === number),
      { numRuns: 500 },
    );
  });

  it('a schema that would round an id is refused', async () => {
    const numbers = new Codec(undefined, z.object({ id: z.coerce.number() }));
    for (const id of ['1234567890123456789', '-9007199254740993'])
      await expect(numbers.decode(toUtf8(`{"id":${id}}`), AT)).rejects.toThrow('that the schema rounds');
    expect(await numbers.decode(toUtf8(`{"id":${2 ** 60}}`), AT)).toEqual({ id: 2 ** 60 });
  });

  it('a schema that asks for a bigint gets the exact id, also one that JavaScript could have written as a number', async () => {
    const ids = new Codec(undefined, z.coerce.bigint());
    const property = fc.asyncProperty(
      integers,
      async (id) => (await ids.decode(ids.encode(id, AT), AT)) === id,
    );
    await fc.assert(property, { numRuns: 500, examples: [[1152921504606847000n]] });
    const bytes = toUtf8('1152921504606847000');
    expect(await new Codec(undefined, z.bigint()).decode(bytes, AT)).toBe(1152921504606847000n);
    for (const schema of [z.number(), z.unknown()])
      expect(await new Codec<unknown>(undefined, schema).decode(bytes, AT)).toBe(2 ** 60);
  });
});

const SHARE = '0.12345678901234567890';

describe('the numbers of a value that is written back', () => {
  it('any JSON that is written back unchanged keeps the digits of its numbers', async () => {
    const number = fc.stringMatching(/^-?(0|[1-9]\d{0,21})(\.\d{1,22})?(e-?\d{1,2})?$/);
    const { json } = fc.letrec<{ json: string }>((tie) => ({
      json: fc.oneof(
        { maxDepth: 3 },
        number,
        fc
          .string({ unit: fc.constantFrom('"', '\\', '1', ':', '[', '}') })
          .map((text) => JSON.stringify(text)),
        fc.array(tie('json'), { maxLength: 3 }).map((items) => `[${items.join(',')}]`),
        fc
          .array(tie('json'), { maxLength: 3 })
          .map((items) => `{${items.map((item, at) => `"\\"${at}":${item}`).join(',')}}`),
      ),
    }));
    // Two spellings of one number in one array, such as 0 and 0.0, become one.
    const exact = (text: string) =>
      JSON.parse(text, (_name, value, context?: { source?: string }) =>
        typeof value === 'number' && (context?.source?.length ?? 0) > 15 ? context?.source : value,
      );
    await fc.assert(
      fc.property(json, (text) => isDeepStrictEqual(exact(encoded(decodeJson(text), text)), exact(text))),
      { numRuns: 1_000, seed: 1 },
    );
  });

  it.each([
    [
      'a field that stays',
      '{ "\\u0061": 1.0, "b": 0.12345678901234567890 }',
      (v: object) => ({ ...v, c: 1 }),
      '{"a":1.0,"b":0.12345678901234567890,"c":1}',
    ],
    ['an integer beside its other spelling', '[1.0,1]', (v: object) => v, '[1,1]'],
    ['a field that changes', '{"a":1.0}', () => ({ a: 2 }), '{"a":2}'],
    ['an element that shifts', '[1,9007199254740993]', (v: number[]) => v.slice(1), '[9007199254740993]'],
    [
      'an id that moves',
      '{"a":9007199254740993}',
      (v: { a: number }) => ({ b: v.a }),
      '{"b":9007199254740993}',
    ],
    [
      'a pair of ids that a double cannot tell apart',
      '{"from":9007199254740993,"to":9007199254740992}',
      ({ from, to }: Record<string, unknown>) => ({ from: to, to: from }),
      '{"from":9007199254740992,"to":9007199254740993}',
    ],
    [
      'a long fraction that moves',
      `{"a":${SHARE}}`,
      ({ a }: Record<string, unknown>) => ({ b: a }),
      `{"b":${SHARE}}`,
    ],
    [
      'a new number that equals a rounded one',
      '{"a":1e-400}',
      (v: object) => ({ ...v, b: 0 }),
      '{"a":1e-400,"b":0}',
    ],
  ])('%s has the right digits', (_case, stored, change, expected) => {
    expect(encoded(Reflect.apply(change, undefined, [decodeJson(stored)]), stored)).toBe(expected);
  });

  it('a long fraction keeps its digits when it comes from another value, and an integer takes no spelling from there', () => {
    const other = toUtf8(`{"share":${SHARE},"n":1.0,"big":1e+16}`);
    const bytes = codec.encode({ part: Number(SHARE), n: 1, big: 1e16 }, AT);
    expect(fromUtf8(codec.respell(bytes, AT, [], [other]))).toBe(
      `{"part":${SHARE},"n":1,"big":10000000000000000}`,
    );
  });

  it('a list with two fractions that round alike is refused, since they may have changed places', () => {
    const stored = `[${SHARE},${SHARE}1]`;
    expect(() => encoded(decodeJson(stored), stored)).toThrow('digits that JavaScript cannot keep');
  });
});
