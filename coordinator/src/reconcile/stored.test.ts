import { describe, expect, it } from 'vitest';
import type { Merge, Sibling } from './contract.ts';
import { mergeStored, storedSample } from './stored.ts';

function merged(merge: Merge, ...texts: string[]): string {
  return Buffer.from(mergeStored(merge, texts.map(storedSample), { bucket: 'b', key: 'k' }).value).toString();
}

function unionBy(read: (sibling: Sibling) => unknown): Merge {
  return (siblings) => [...new Set(siblings.flatMap((each) => read(each) as string[]))].toSorted();
}

const union = unionBy((sibling) => sibling.json());
const parsingUnion = unionBy((sibling) => JSON.parse(sibling.text()));
const LOST = 'rounded or dropped a long number';

describe('long integers', () => {
  it.each([
    ['9007199254740991', 'number'],
    ['9007199254740992', 'bigint'],
    ['-9007199254740992', 'bigint'],
    ['1790000000000000000', 'bigint'],
    ['1.79e18', 'number'],
  ])('json() reads %s as a %s', (text, type) => {
    expect(merged(([sibling]) => typeof sibling.json(), text)).toBe(type);
  });

  it('a union keeps ids that differ only in their last digit', () => {
    expect(merged(union, '[1234567890123456781,-18446744073709551615]', '[1234567890123456782,7]')).toBe(
      '[-18446744073709551615,1234567890123456781,1234567890123456782,7]',
    );
  });

  it.each<[string, Merge]>([
    ['makes strings of what it has parsed', unionBy((sibling) => JSON.parse(sibling.text()).map(String))],
    [
      'makes names of what it has parsed',
      (siblings) =>
        Object.fromEntries(siblings.flatMap((each) => JSON.parse(each.text())).map((id) => [id, true])),
    ],
    [
      'writes lines of what it has parsed',
      (siblings) => siblings.flatMap((each) => JSON.parse(each.text())).join('\n'),
    ],
  ])('a merge that %s fails on long ids', (_, merge) => {
    expect(() => merged(merge, '[1234567890123456781]', '[1234567890123456782]')).toThrow(LOST);
  });

  it('a module may make strings of the ids that json() gives it', () => {
    const strings = unionBy((sibling) => (sibling.json() as unknown[]).map(String));
    expect(merged(strings, '[1234567890123456781]', '[1234567890123456782]')).toBe(
      '["1234567890123456781","1234567890123456782"]',
    );
  });

  it.each<[string, Merge]>([
    ['parses the text itself', parsingUnion],
    ['converts with Number', unionBy((sibling) => (sibling.json() as unknown[]).map(Number))],
    [
      'keeps only what is a number',
      unionBy((sibling) => (sibling.json() as unknown[]).filter(Number.isInteger)),
    ],
    ['also writes the text itself', (siblings, place) => JSON.stringify(parsingUnion(siblings, place))],
  ])('a merge that %s fails on long ids, and merges short ones', (_, merge) => {
    expect(() => merged(merge, '[1234567890123456781]', '[1]')).toThrow(LOST);
    // Rounding turns the second into the first.
    expect(() => merged(merge, '[1790000000000000000]', '[1790000000000000001]')).toThrow(LOST);
    expect(merged(merge, '[2]', '[1]')).toBe('[1,2]');
  });

  it('a merge that rounds an id in only one of its places fails', () => {
    const merge: Merge = ([sibling]) => [sibling.json(), Number(sibling.json())];
    expect(() => merged(merge, '1234567890123456781')).toThrow(LOST);
  });

  it('a merge may leave out a long integer on purpose', () => {
    const largest: Merge = (siblings) =>
      siblings.map((each) => each.json() as bigint).reduce((a, b) => (a > b ? a : b));
    expect(merged(largest, '999999999999999999', '1234567890123456782', '-1234567890123456783', '5')).toBe(
      '1234567890123456782',
    );
    const withoutRemoved: Merge = ([list, removed]) =>
      (list.json() as bigint[]).filter((id) => !Object.hasOwn(removed?.json() as object, `${id}`));
    expect(
      merged(withoutRemoved, '[1234567890123456781,1234567890123456782]', '{"1234567890123456781":true}'),
    ).toBe('[1234567890123456782]');
  });

  it('a merge may compute with bigints', () => {
    const bits: Merge = (siblings) => siblings.reduce((all, each) => all | (each.json() as bigint), 0n);
    expect(merged(bits, `${2n ** 60n}`, `${2n ** 61n}`)).toBe(`${3n * 2n ** 60n}`);
  });
});

describe('long fractions', () => {
  const LONG = ['0.12345678901234567890', '0.10000000000000000001', '9007199254740993.0', '1e400', '-1e-400'];

  it.each(LONG)('a merge that would round %s fails', (number) => {
    const writing: Merge = (siblings, place) => JSON.stringify(union(siblings, place));
    for (const merge of [union, parsingUnion, writing])
      expect(() => merged(merge, `[${number}]`, '[0.1]')).toThrow(/long number|cannot be stored/);
  });

  it.each(LONG)('a merge that chooses a whole sibling keeps %s', (number) => {
    const at = (sibling: Sibling): number => (sibling.json() as { at: number }).at;
    const latest: Merge = (siblings) => siblings.reduce((a, b) => (at(a) > at(b) ? a : b)).value;
    const text = `{"at":2,"amount":${number}}`;
    expect(merged(latest, '{"at":1,"amount":7.12345678901234567890}', text)).toBe(text);
  });

  it('a merge that rounds a fraction in only one of its places fails', () => {
    const merge: Merge = ([sibling]) => `[${sibling.text()},${Number(sibling.text())}]`;
    expect(() => merged(merge, '0.12345678901234567890')).toThrow(LOST);
  });

  it('numbers that JavaScript only spells otherwise are merged, and so are digits in strings', () => {
    expect(
      merged(union, '[1.10,0.30000000000000004,1E+300,-0.0]', '["550e8400","1234567890123456781"]'),
    ).toBe('[0,0.30000000000000004,1.1,"1234567890123456781",1e+300,"550e8400"]');
  });
});

it('a merge that would garble text in another encoding fails, and one that returns its bytes does not', () => {
  const siblings = [Buffer.from('["Zürich"]', 'latin1'), '["Bern"]'].map(storedSample);
  const place = { bucket: 'b', key: 'k' };
  expect(() => mergeStored(union, siblings, place)).toThrow('not UTF-8');
  expect(mergeStored(([first]) => first.value, siblings, place).value).toEqual(siblings[0]?.value);
});
