import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { JsonReader } from './json-reader.ts';
import { JsonFields } from './json-record.ts';
import type { AnyRecord } from './record.ts';
import { Remarks } from '../report/remarks.ts';

interface Options {
  readonly key: string | undefined;
  readonly value?: string;
  readonly recordBytesMax?: number;
}

function read(chunks: readonly Buffer[], options: Options): AnyRecord[] {
  const remarks = new Remarks();
  const fields = new JsonFields(options.key, options.value, remarks);
  const reader = new JsonReader({ ...options, fields }, remarks);
  return [...chunks.flatMap((chunk) => reader.push(chunk)), ...reader.end()];
}

function one(text: string, options: Options): string {
  const [record] = read([Buffer.from(text)], options);
  if (record?.kind !== 'record') return `malformed: ${record?.reason}`;
  return `${record.key} = ${record.value.toString()} (${record.contentType})`;
}

test('a line is stored byte for byte, under the value of its key field', () => {
  expect(one('{"id":"a",  "n": 1.0}\r\n', { key: 'id' })).toBe(
    'a = {"id":"a",  "n": 1.0} (application/json)',
  );
});

test('a JSON pointer reaches into the record, and a plain name never does', () => {
  const line = '{"a":{"b/c":["x","y"]},"/a":"plain"}';
  expect(one(line, { key: '/a/b~1c/1' })).toMatch(/^y = /);
  expect(one(line, { key: '//a' })).toMatch(/^malformed/);
  expect(one(line, { key: '/~1a' })).toMatch(/^plain = /);
  expect(one('{"a.b":"dots"}', { key: 'a.b' })).toMatch(/^dots = /);
});

test('a numeric key keeps its spelling if a double would change it', () => {
  expect(one('{"id":42}', { key: 'id' })).toMatch(/^42 = /);
  expect(one('{"id":12345678901234567891}', { key: 'id' })).toMatch(/^12345678901234567891 = /);
  expect(one('{"id":0.10}', { key: 'id' })).toMatch(/^0.10 = /);
});

test.each(['{"id":null}', '{"id":true}', '{"id":{}}', '{}', '[1]', '7', '{"x":{"id":"a"}}'])(
  'the JSON record %s is malformed because it has no key',
  (line) => {
    expect(one(line, { key: 'id' })).toBe(
      'malformed: field "id" is missing, or is neither a string nor a number',
    );
  },
);

test('a property inherited from Object.prototype is not a field', () => {
  expect(one('{}', { key: 'constructor' })).toMatch(/^malformed/);
  expect(one('{"__proto__":"p"}', { key: '__proto__' })).toMatch(/^p = /);
});

test.each([
  ['{"id":""}', 'the key is empty'],
  ['{"id":".."}', 'the key is "..", which a path cannot carry'],
  [String.raw`{"id":"\ud800"}`, 'the key is not valid Unicode'],
  [String.raw`{"id":"a\u0000"}`, 'the key contains a NUL'],
  [`{"id":"${'é'.repeat(513)}"}`, 'the key is 1026 bytes long, and the limit is 1024'],
])('the JSON record %s is malformed because its key is invalid', (line, reason) => {
  expect(one(line, { key: 'id' })).toBe(`malformed: ${reason}`);
});

test('--value stores a field: text as text, anything else as JSON with its numbers as spelled', () => {
  expect(one('{"id":"a","v":"Grüezi"}', { key: 'id', value: 'v' })).toBe(
    'a = Grüezi (text/plain; charset=utf-8)',
  );
  expect(one('{"id":"a","v":{"n":[1.50,12345678901234567891]}}', { key: 'id', value: 'v' })).toBe(
    'a = {"n":[1.50,12345678901234567891]} (application/json)',
  );
  expect(one('{"id":"a","v":null}', { key: 'id', value: 'v' })).toBe('a = null (application/json)');
  expect(one('{"id":"a"}', { key: 'id', value: 'v' })).toBe('malformed: field "v" is missing');
});

test('the reason for invalid JSON omits the line number of the parser, which is not that of the file', () => {
  const reason = one('{"id":"a" "b"}', { key: 'id' });
  expect(reason).toMatch(/^malformed: not valid JSON: /);
  expect(reason).not.toMatch(/line \d/);
});

test('bad lines fail alone, with their line number; blank ones are skipped', () => {
  const text = '{"id":"a"}\n\n{"id":\n  \n{"id":"b"}\n';
  const records = read([Buffer.from(text), Buffer.from([0xff, 0x0a])], { key: 'id' });
  expect(records.map((record) => [record.number, record.line, record.kind])).toEqual([
    [1, 1, 'record'],
    [2, 3, 'malformed'],
    [3, 5, 'record'],
    [4, 6, 'malformed'],
  ]);
  expect(records[1]).toMatchObject({ reason: expect.stringMatching(/^not valid JSON: /) });
  expect(records[3]).toMatchObject({ reason: 'not valid UTF-8' });
});

test('a line that is too long fails alone, and only its beginning is kept', () => {
  const text = `{"id":"a"}\n{"id":"${'x'.repeat(500)}"}\n{"id":"c"}\n`;
  const records = read([Buffer.from(text)], { key: 'id', recordBytesMax: 100 });
  expect(records.map((record) => record.kind)).toEqual(['record', 'malformed', 'record']);
  expect(records[1]).toMatchObject({ line: 2, reason: 'longer than 100 bytes' });
  expect(records[1]?.source.length).toBe(100);
});

test('any NDJSON records are read back as they were written, wherever the chunks end', async () => {
  const record = fc.record({
    id: fc.string({ minLength: 1, maxLength: 20, unit: 'grapheme' }),
    data: fc.jsonValue(),
  });
  await fc.assert(
    fc.property(
      fc.array(record),
      fc.array(fc.nat(), { maxLength: 10 }),
      fc.constantFrom('\n', '\r\n'),
      (all, places, newline) => {
        const good = all.filter(({ id }) => id !== '.' && id !== '..' && !id.includes('\0'));
        const bytes = Buffer.from(good.map((each) => JSON.stringify(each)).join(newline));
        const edges = [
          0,
          ...places.map((place) => place % (bytes.length + 1)).toSorted((a, b) => a - b),
          bytes.length,
        ];
        const chunks = edges.slice(1).map((edge, i) => bytes.subarray(edges[i], edge));
        const records = read(chunks, { key: 'id' });
        expect(
          records.map((each) =>
            each.kind === 'record' ? [each.line, each.key, each.value.toString()] : each.reason,
          ),
        ).toEqual(good.map((each, i) => [i + 1, each.id, JSON.stringify(each)]));
      },
    ),
    { numRuns: 150 },
  );
});

test.each([
  ['1.0', '1'],
  ['1e3', '1000'],
  ['-0', '0'],
  ['9007199254740993', '9007199254740993'],
  ['1.00000000000000000001', '1.00000000000000000001'],
  ['1e-400', '1e-400'],
  ['1E400', '1E400'],
])('the number %s makes the key %s', (number, key) => {
  expect(one(`{"id":${number}}`, { key: 'id' }).split(' = ')[0]).toBe(key);
});

test('--value keeps the key order, escapes, spaces and repeated names of the file', () => {
  const value = String.raw`{"b": 1.0, "2":"\u00e9\/\\", "b":[ ]}`;
  expect(one(String.raw`{"v":0,"id":"a", "\u0076" : ${value} }`, { key: 'id', value: 'v' })).toBe(
    `a = ${value} (application/json)`,
  );
});

function outline(text: string, key = 'id'): string[] {
  return read([Buffer.from(text)], { key, recordBytesMax: 200 }).map(
    (record) => `${record.line}:${record.kind === 'record' ? record.key : 'malformed'}`,
  );
}

test.each([
  ['an empty array', '[ ]', []],
  ['arrays one after another', '[{"id":1}]\n[{"id":2}][{"id":3}]', ['1:1', '2:2', '2:3']],
  ['indented objects without an array', '{\n  "id": 1\n}\n{\n  "id": 2\n}\n', ['1:1', '4:2']],
  ['an array with a last comma', '[{"id":1},]', ['1:1']],
  ['an array followed by text', '[{"id":1}]\ndone\n', ['1:1', '2:malformed']],
  ['NDJSON after a line of a log', '[INFO] start\n{"id":1}\n', ['1:malformed', '2:1']],
  ['NDJSON with CR line ends', '{"id":1}\r{"id":2}\r', ['1:1', '2:2']],
  ['an array that is not indented', '[\n{\n"id":1,"a":[\n{"id":8},\n{"id":9}\n],"b":\n{}\n}\n]', ['2:1']],
])('%s is read record by record', (_, text, expected) => {
  expect(outline(text)).toEqual(expected);
});

test.each([
  '{"id":tru}',
  '{"id":"2}',
  '{"id:"2"}',
  '{"id":2',
  '{"id":2}}',
  '7',
  `{"id":"${'x'.repeat(300)}"}`,
])('the element %.20s of an array fails alone', (element) => {
  expect(outline(`[\n {"id":1},\n ${element},\n {"id":3}\n]`)).toEqual(['2:1', '3:malformed', '4:3']);
});

test('an object nested in a malformed element does not become a record', () => {
  expect(outline('[\n {\n  "id": "1,\n  "a": [\n   {"id":9}\n  ]\n },\n {"id":2}\n]')).toEqual([
    '2:malformed',
    '8:2',
  ]);
});

test('an array is a record of NDJSON if the key points into it', () => {
  expect(outline('["a",1]\n["b",2]\n', '/0')).toEqual(['1:a', '2:b']);
  expect(outline('[{"id":"a"}]\n[{"id":"b"}]\n', '/0/id')).toEqual(['1:a', '2:b']);
  expect(outline('[["a",1],["b",2]]\n', '/0')).toEqual(['1:a', '1:b']);
});

test('an array that is cut off anywhere is an error', () => {
  const text = '[{"id":"a]"},\n{"id":2,"b":[1]}]';
  for (let length = 1; length < text.length; length++)
    expect(() => outline(text.slice(0, length))).toThrow(/its JSON array ends .*line \d/);
});

test.each(['[', '[{"id":1}]'])(
  'the error for the line %s below other text suggests --format json',
  (line) => {
    const records = read([Buffer.from(`[INFO] exported\n${line}\n`)], { key: 'id' });
    expect(records[1]).toMatchObject({ reason: expect.stringContaining('--format json') });
  },
);

test('the records of a wrapper and the members of a map keep their bytes, wherever the chunks end', async () => {
  const text = fc.string({ unit: fc.constantFrom('"', '\\', ',', ':', '[', ']', '{', '}', '#', 'é') });
  const data = fc.oneof(fc.jsonValue({ maxDepth: 2 }), text);
  await fc.assert(
    fc.property(
      fc.array(fc.tuple(text, data), { minLength: 1 }),
      text,
      fc.constantFrom(0, 2),
      fc.integer({ min: 1, max: 40 }),
      (entries, beside, indent, size) => {
        const stored = (json: string, key?: string) => {
          const bytes = Buffer.from(json);
          const chunks = Array.from({ length: Math.ceil(bytes.length / size) }, (_, i) =>
            bytes.subarray(i * size, (i + 1) * size),
          );
          return read(chunks, { key }).map((record) =>
            record.kind === 'record' ? [record.key, record.value.toString()] : record.reason,
          );
        };
        const records = entries.map(([name, v], i) => [
          `${i}${name}`,
          JSON.stringify({ id: `${i}${name}`, v }, null, indent),
        ]);
        const other = `${JSON.stringify(beside)}:{"data":[${JSON.stringify(beside)}]}`;
        const elements = records.map(([, json]) => json).join(',\n');
        expect(stored(`{${other},"data":[${elements}],"z":{${other}}}`, 'id')).toEqual(records);
        const members = records.map(([key, json]) => `${JSON.stringify(key)}:\n${json}`).join(',\n');
        expect(stored(`{${members}}`)).toEqual(records);
        expect(stored(`{${members}}`, 'id')).toEqual(records);
      },
    ),
  );
});

test.each([
  ['a wrapper', '{"count":0,"data":[', (i: number) => `{"id":${i},"text":"${'x'.repeat(1000)}"},`, 'id'],
  ['a map', '{', (i: number) => `"${i}":"${'x'.repeat(1000)}",`, undefined],
])('the records of %s come out before its end is read', (_, opening, element, key) => {
  const remarks = new Remarks();
  const reader = new JsonReader({ fields: new JsonFields(key, undefined, remarks) }, remarks);
  const text = opening + Array.from({ length: 5_000 }, (__, i) => element(i)).join('');
  expect(reader.push(Buffer.from(text)).filter(({ kind }) => kind === 'record').length).toBe(5_000);
  expect(() => reader.end()).toThrow(/its JSON (array|object) ends/);
});

test('the elements of any array and their fields keep their bytes, wherever the chunks end', async () => {
  const text = fc.string({ unit: fc.constantFrom('"', '\\', ',', '[', ']', '{', '}', 'é') });
  const data = fc.oneof(fc.jsonValue({ maxDepth: 3 }), text).map((value) => [value]);
  await fc.assert(
    fc.property(
      fc.array(data),
      fc.constantFrom(0, 2, '\t'),
      fc.constantFrom('\n', '\r\n', '\r'),
      fc.integer({ min: 1, max: 40 }),
      (all, indent, newline, size) => {
        const values = all.map((each) => JSON.stringify(each, null, indent).replaceAll('\n', newline));
        const elements = values.map((value, id) => `{"v":${value},${newline}"id":${id}}`);
        const bytes = Buffer.from(` [${elements.join(` ,${newline}`)}${newline}]`);
        const chunks = Array.from({ length: Math.ceil(bytes.length / size) }, (_, i) =>
          bytes.subarray(i * size, (i + 1) * size),
        );
        const stored = read(chunks, { key: 'id', value: 'v' }).map((record) =>
          record.kind === 'record' ? [record.source.toString(), record.value.toString()] : record.reason,
        );
        expect(stored).toEqual(elements.map((element, i) => [element, values[i]]));
      },
    ),
  );
});
