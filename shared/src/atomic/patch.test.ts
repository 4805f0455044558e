import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { DecodeError } from '../codec/bytes.ts';
import { encodePatch, type PatchOperation } from './patch-codec.ts';
import { elementsOf, membersOf } from './patch-json.ts';
import { applyPatch } from './patch.ts';

const MAX = Number.MAX_SAFE_INTEGER;

/** Returns the new value, or the reason and index of the refusal. */
function patched(current: string | undefined, ...operations: PatchOperation[]): string {
  const result = applyPatch(
    current === undefined ? undefined : Buffer.from(current),
    encodePatch(operations),
  );
  return result.kind === 'applied'
    ? Buffer.from(result.value).toString()
    : `${result.reason} ${result.index}`;
}

const increment = (path: string[], by = 1, bounds = {}): PatchOperation => ({
  op: 'increment',
  path,
  by,
  ...bounds,
});
const add = (path: string[], ...values: string[]): PatchOperation => ({ op: 'add', path, values });
const remove = (path: string[], ...values: string[]): PatchOperation => ({ op: 'remove', path, values });
const set = (path: string[], json: string): PatchOperation => ({ op: 'set', path, json });
const unset = (path: string[]): PatchOperation => ({ op: 'unset', path });

describe('applyPatch', () => {
  it.each<[string | undefined, PatchOperation, string]>([
    [undefined, increment([]), '1'],
    [undefined, increment(['a', 'b'], -2), '{"a":{"b":-2}}'],
    [' 41.0\n', increment([]), '42'],
    ['1', increment([], -1, { min: 0 }), '0'],
    ['0', increment([], -1, { min: 0 }), 'out_of_range 0'],
    ['9', increment([], 1, { max: 10 }), '10'],
    ['10', increment([], 1, { max: 10 }), 'out_of_range 0'],
    [`${MAX - 1}`, increment([]), `${MAX}`],
    [`${MAX}`, increment([]), 'out_of_range 0'],
    ['9007199254740993', increment([], -10), 'out_of_range 0'],
    ['1.5', increment([]), 'wrong_type 0'],
    ['1.0000000000000000001', increment([]), 'wrong_type 0'],
    ['"1"', increment([]), 'wrong_type 0'],
    ['{"a":null}', increment(['a']), 'wrong_type 0'],
    ['[1]', increment(['0']), 'wrong_type 0'],
    ['', increment([]), 'wrong_type 0'],
    ['{"a":1,', increment(['a']), 'wrong_type 0'],
    [undefined, add([], 'b', 'a', 'b'), '["a","b"]'],
    ['["\u{1f600}","z","z"]', add([], '\uff5e'), '["z","\uff5e","\u{1f600}"]'],
    ['["a",1]', add([], 'b'), 'wrong_type 0'],
    ['{}', add([], 'b'), 'wrong_type 0'],
    ['["a","b"]', remove([], 'a', 'c'), '["b"]'],
    [undefined, remove([], 'a'), '[]'],
    [undefined, remove(['tags'], 'a'), '{}'],
    ['{"a":1}', remove(['b', 'c'], 'a'), '{"a":1}'],
    ['{"a":1}', remove(['a'], 'a'), 'wrong_type 0'],
    ['not JSON', set([], '{"a": 1}'), '{"a": 1}'],
    ['{"a":1,"b":2}', set(['a'], 'null'), '{"a":null,"b":2}'],
    ['{"a":1}', set(['a', 'b'], '2'), 'wrong_type 0'],
    ['{"a":1,"b":2,"a":3}', unset(['a']), '{"b":2}'],
    ['{"a":1}', unset(['b', 'c']), '{"a":1}'],
    ['{"\\u0061":1}', increment(['a']), '{"a":2}'],
    ['{"":1}', increment(['']), '{"":2}'],
  ])('turns %j by %j into %s', (current, operation, expected) => {
    expect(patched(current, operation)).toBe(expected);
  });

  it('keeps the digits of numbers that it sets or does not touch', () => {
    const current = '{"id": 12345678901234567890, "n": 1, "rest": {"price": 1.10, "far": [1e400, -0]}}';
    expect(patched(current, increment(['n']), set(['other'], '98765432109876543210'))).toBe(
      '{"id":12345678901234567890,"n":2,"rest":{"price": 1.10, "far": [1e400, -0]},"other":98765432109876543210}',
    );
  });

  it('treats __proto__ and constructor as ordinary names', () => {
    expect(patched('{}', increment(['__proto__', 'n']), add(['constructor'], '__proto__'))).toBe(
      '{"__proto__":{"n":1},"constructor":["__proto__"]}',
    );
  });

  it('lets an operation see the earlier ones, and returns the result of the first increment', () => {
    const patch = encodePatch([
      set([], '{"a":-1}'),
      increment(['a']),
      increment(['a'], 5),
      set(['b'], '"x"'),
    ]);
    const value = new TextEncoder().encode('{"a":5,"b":"x"}');
    expect(applyPatch(undefined, patch)).toEqual({ kind: 'applied', value, counter: 0 });
  });

  it('names the first operation that it refuses', () => {
    expect(patched('{}', add(['a'], 'x'), increment(['n']), increment(['a']))).toBe('wrong_type 2');
  });

  it('refuses a value that is not UTF-8', () => {
    const result = applyPatch(Uint8Array.of(0x22, 0xff, 0x22), encodePatch([unset(['a'])]));
    expect(result).toEqual({ kind: 'refused', reason: 'wrong_type', index: 0 });
  });

  it('passes over a member of any depth without recursion', () => {
    const deep = '['.repeat(50_000) + ']'.repeat(50_000);
    expect(patched(`{"deep":${deep}}`, increment(['n']))).toBe(`{"deep":${deep},"n":1}`);
  });
});

describe('the encoding of a patch', () => {
  it('stays the same between releases', () => {
    const patch = encodePatch([increment(['a'], 2, { max: 9 }), set([], '"é"'), add([], 'x'), unset(['b'])]);
    expect(Buffer.from(patch).toString()).toBe(
      '[["increment",["a"],2,null,9],["set",[]],["add",[],["x"]],["unset",["b"]]]\0"é"',
    );
  });

  it('is rejected if it has an unknown operation', () => {
    expect(() => applyPatch(undefined, Buffer.from('[["append",[]]]'))).toThrow(DecodeError);
  });
});

describe('splitting JSON text', () => {
  const indent = fc.constantFrom('', ' ', '\t\r');
  const tricky = fc.string({ unit: fc.constantFrom('"', '\\', ',', ':', '{', '}', '[', ']', ' ', 'a') });
  const value = fc.oneof(tricky, fc.array(tricky), fc.jsonValue());

  it('finds the members that JSON.parse finds', async () => {
    await fc.assert(
      fc.property(fc.dictionary(tricky, value), indent, (object, space) => {
        const text = JSON.stringify(object, undefined, space);
        const members = Array.from(membersOf(text), ([name, json]) => [name, JSON.parse(json)]);
        expect(members).toEqual(Object.entries(JSON.parse(text)));
      }),
    );
  });

  it('finds the elements that JSON.parse finds', async () => {
    await fc.assert(
      fc.property(fc.array(value), indent, (array, space) => {
        const text = JSON.stringify(array, undefined, space);
        expect(elementsOf(text).map((json): unknown => JSON.parse(json))).toEqual(JSON.parse(text));
      }),
    );
  });
});
