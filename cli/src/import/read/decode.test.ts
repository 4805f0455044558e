import { Readable } from 'node:stream';
import { gzipSync } from 'node:zlib';
import { expect, test } from 'vitest';
import { decode } from './decode.ts';
import { Remarks } from '../report/remarks.ts';

/** Decodes as from a pipe that delivers one byte at a time. */
async function trickle(bytes: Buffer, into: Buffer[] = []): Promise<string> {
  const pipe = Readable.from([...bytes].map((byte) => Buffer.of(byte)));
  for await (const text of decode(pipe, undefined, new Remarks())) into.push(text);
  return Buffer.concat(into).toString();
}

const TEXT = 'a😀\n\uFEFFé€';

test.each([
  ['UTF-8', Buffer.from(TEXT)],
  ['UTF-8 with a byte order mark', Buffer.from(`\uFEFF${TEXT}`)],
  ['UTF-16', Buffer.from(`\uFEFF${TEXT}`, 'utf16le')],
  ['gzip', gzipSync(`\uFEFF${TEXT}`)],
])('%s from a pipe may arrive byte by byte', async (_, bytes) => {
  expect(await trickle(bytes)).toBe(TEXT);
});

test('a pipe in another encoding is refused before the end of the first invalid line', async () => {
  const passed: Buffer[] = [];
  await expect(trickle(Buffer.from('id\n1\nZü\n2\n', 'latin1'), passed)).rejects.toThrow(
    /line 3 .*--encoding/,
  );
  expect(Buffer.concat(passed).toString()).toBe('id\n1\nZ');
});

test('the line of an invalid byte is right wherever the chunks end', async () => {
  await expect(trickle(Buffer.from('id\r\n1\r\n\r\nZü\r\n', 'latin1'))).rejects.toThrow('line 4 ');
});

test('gzip from a pipe that is truncated anywhere is an error', async () => {
  const compressed = gzipSync('id\n1\n');
  for (let length = 2; length < compressed.length; length++)
    await expect(trickle(compressed.subarray(0, length))).rejects.toThrow('gzip data is cut off');
});

async function read(chunks: Buffer[], encoding?: string, into: Buffer[] = []): Promise<string> {
  for await (const text of decode(Readable.from(chunks), encoding, new Remarks())) into.push(text);
  return Buffer.concat(into).toString();
}

const latin1 = (text: string) => Buffer.from(text, 'latin1');

test('the lines before an invalid one are passed on, also from the same chunk', async () => {
  const passed: Buffer[] = [];
  await expect(read([latin1('id\n1\nZü\n2\n')], undefined, passed)).rejects.toThrow(/line 3 /);
  expect(Buffer.concat(passed).toString()).toBe('id\n1\nZ');
});

test('a file in UTF-8 with a damaged byte is not read as windows-1252, wherever that byte is', async () => {
  const [good, bad] = [Buffer.from('Müller 東京\n'), latin1('Zürich\n')];
  for (const chunks of [[good, bad], [bad, good], [Buffer.concat([good, bad])]])
    await expect(read(chunks, 'windows-1252')).rejects.toThrow(/is UTF-8.*Give --encoding utf-8/);
});

test('a file in windows-1252 may begin with text that happens to be valid UTF-8', async () => {
  expect(await read([latin1('NESCAFÉ®\n'), latin1('Müller\n')], 'windows-1252')).toBe('NESCAFÉ®\nMüller\n');
});
