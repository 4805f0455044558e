import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { fromUtf8, toUtf8 } from '../bytes.ts';
import { Codec } from '../codec.ts';
import { Digits } from './digits.ts';

const at = (key: string) => ({ bucket: 'b', key, path: key, codec: new Codec<unknown>(), options: {} });

/** JavaScript reads these ids as one number. */
const [ID, NEXT] = ['1234567890123456789', '1234567890123456790'];

type Read = Record<string, object & Record<string, unknown>>;

/** Reads the stored values, and returns what a set of the key `a` would store. */
function written(stored: Record<string, string>, change: (read: Read) => unknown) {
  const digits = new Digits();
  const read: Read = {};
  for (const [key, text] of Object.entries(stored)) {
    read[key] = JSON.parse(text);
    digits.read(at(key), toUtf8(text), read[key]);
  }
  return fromUtf8(digits.value(at('a'), change(read))());
}

const ORDER = `{"id":${ID},"price":19.90,"rate":1.0,"share":0.12345678901234567890}`;

it.each<[string, Record<string, string>, (read: Read) => unknown, string]>([
  ['a value that is nested in a new one', { b: ORDER }, ({ b }) => ({ all: [b] }), `{"all":[${ORDER}]}`],
  [
    'a copy in another key, whose integers could be unrelated,',
    { b: ORDER },
    ({ b }) => [{ n: 1, ...b }],
    `[{"n":1,${ORDER.slice(1).replace('1.0', '1')}]`,
  ],
  ['an unrelated large integer', { b: '{"big":1e+16}' }, () => ({ n: 1e16 }), '{"n":10000000000000000}'],
  ['a bare id', { b: ORDER }, ({ b }) => b?.['id'], ID],
  [
    'a field that is picked',
    { b: ORDER },
    ({ b }) => ({ price: b?.['price'], part: b?.['share'] }),
    '{"price":19.90,"part":0.12345678901234567890}',
  ],
  ['an unrelated integer', { b: ORDER, c: '1.0' }, () => ({ rate: 1, list: [1] }), '{"rate":1,"list":[1]}'],
  [
    'an id that stays, beside one that rounds alike',
    { a: `{"id":${ID}}`, b: `{"id":${NEXT}}` },
    ({ a }) => ({ ...a }),
    `{"id":${ID}}`,
  ],
  [
    'a value that replaces one whose id rounds alike',
    { a: `{"id":${ID}}`, b: `{"id":${NEXT}}` },
    ({ b }) => b,
    `{"id":${NEXT}}`,
  ],
  [
    'parts of two values whose ids round alike',
    { b: `{"x":{"id":${ID}}}`, c: `{"x":[${NEXT}]}` },
    ({ b, c }) => [b?.['x'], c?.['x']],
    `[{"id":${ID}},[${NEXT}]]`,
  ],
])('%s has the right digits', (_case, stored, change, expected) => {
  expect(written(stored, change)).toBe(expected);
});

it.each<[string, Record<string, string>, (read: Read) => unknown]>([
  ['a new field', { b: ID, c: NEXT }, ({ b }) => ({ id: b })],
  ['a moved value that holds both', { b: `{"from":${ID},"to":${NEXT}}` }, ({ b }) => b],
  ['a list that grows', { a: `[${ID}]`, b: NEXT }, ({ a, b }) => [a, b].flat()],
])('an id in %s is refused if it may be either of two', (_case, stored, change) => {
  expect(() => written(stored, change)).toThrow('digits that JavaScript cannot keep');
});

it("another key's id is not taken for the value's own, which rounds alike", () => {
  const stored = { a: `{"id":${ID}}`, b: `{"id":${NEXT}}` };
  expect(() => written(stored, ({ a, b }) => ({ ...a, ref: b?.['id'] }))).toThrow(
    'digits that JavaScript cannot keep',
  );
});

it('a value that takes nothing from the other keys that were read is stored as an update stores it', async () => {
  const number = fc.constantFrom('0', '0.0', '1', '1.0', '1e0', ID);
  const record = fc.tuple(number, number).map(([x, y]) => `{"x":${x},"y":${y}}`);
  // A string stands for that field of the key's own value.
  const fields = fc.dictionary(
    fc.constantFrom('x', 'y', 'z'),
    fc.constantFrom<string | number>(0, 1, 'x', 'y'),
  );
  const property = fc.property(record, record, fields, fc.boolean(), (a, b, given, isNested) => {
    const own = JSON.parse(a);
    const changes = Object.entries(given).map(([name, from]) => [name, own[from] ?? from]);
    const changed = { ...own, ...Object.fromEntries(changes) };
    const value = isNested ? { ...own, changed } : changed;
    const updated = new Codec<unknown>().encode(value, at('a'), [toUtf8(a)]);
    expect(written({ a, b }, () => value)).toBe(fromUtf8(updated));
  });
  await fc.assert(property, { numRuns: 1_000 });
});

it('a step gets the digits of an entry that is checked later, but not of a later get', () => {
  const digits = new Digits();
  const value = JSON.parse(ORDER);
  const put = digits.value(at('a'), value);
  const patch = digits.patch(at('c'), [{ op: 'set', path: ['order'], value: value.id }]);
  digits.check(at('b'), toUtf8(ORDER), value);
  digits.read(at('d'), toUtf8(NEXT), JSON.parse(NEXT));
  value.price = 0;
  expect(fromUtf8(put())).toBe(ORDER);
  expect(fromUtf8(patch())).toContain(`"value":${ID}`);
});
