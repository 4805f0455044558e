import { expect, it } from 'vitest';
import { ACCESS_BYTES_MAX, parseAccess } from './access-file.ts';

const entry = (name: string, digit: string) =>
  `{"name": "${name}", "sha256": "${digit.repeat(64)}",\n "grants": [{"buckets": ["b"], "may": ["read"]}]}`;
const FILE = `{"tokens": [\n${entry('shop', '1')},\n${entry('blog', '2')}\n]}`;

it.each([
  ['a missing comma', '},\n', '}\n', 'it is not JSON: line 4, column 1 needs a comma or ]'],
  ['a trailing comma', '"read"', '"read",', 'it is not JSON: line 3, column 46 has a trailing comma'],
  [
    'a token in place of its hash',
    '2'.repeat(64),
    'secret',
    /^tokens\.1\.sha256: (?!.*secret).* \(line 4, column 18\)$/,
  ],
  ['a missing field', '"name": "blog", ', '', /^tokens\.1\.name: .* \(line 4, column 1\)$/],
  ['an unknown field', '"may"', '"can": 1, "may"', /"can" \(line 3, column 32\)$/],
  ['a misspelt field', '"grants"', '"grant"', /"grant" \(line 3, column 2\)$/],
  ['one name for two tokens', 'blog', 'shop', 'the name "shop" is used twice (line 4, column 1)'],
  ['one token for two names', '2'.repeat(64), '1'.repeat(64), 'another entry (line 4, column 1)'],
  ['a repeated field', '\n]}', '\n], "tokens": []}', 'line 6, column 4 repeats the name at line 1, column 2'],
])('an access file with %s is refused with the place', (_, right, slip, message) => {
  expect(() => parseAccess(FILE.replace(right, slip))).toThrow(message);
});

it('a caller that tolerates a repeated field is told of it, and gets its last value', () => {
  const repeats: string[] = [];
  const { tokens } = parseAccess(FILE.replace('{', '{"tokens": [],\n'), (why) => repeats.push(why));
  expect(tokens.size).toBe(2);
  expect(repeats).toEqual([expect.stringContaining('line 2, column 1')]);
});

it('an access file that Windows has saved is read, or refused for its encoding', () => {
  const saved = `\uFEFF${FILE.replaceAll('\n', '\r\n')}`;
  expect(parseAccess(saved)).toEqual(parseAccess(FILE));
  expect(() => parseAccess(Buffer.from(saved, 'utf16le').toString())).toThrow('UTF-16');
});

it('an access file with 50,000 tokens is within the limits, and a repeat at its end is found', () => {
  const tokens = Array.from({ length: 50_000 }, (_, i) => ({
    name: `tenant-${i}`,
    sha256: String(i).padStart(64, '0'),
    grants: [{ buckets: [`tenant-${i}`], may: ['read', 'write', 'list'] }],
  }));
  const text = JSON.stringify({ tokens: [...tokens, { ...tokens[0], name: 'copy' }] }, null, 2);
  expect(text.length).toBeLessThan(ACCESS_BYTES_MAX);
  expect(() => parseAccess(text)).toThrow('"copy" has the same token as another entry');
});

it.each([
  ['entries', `{"tokens": [${'{},'.repeat(600_000)}{}]}`],
  ['levels', '['.repeat(600_001)],
])('an access file with too many %s is refused', (_, text) => {
  expect(() => parseAccess(text)).toThrow('it has more than 600,000 JSON values');
});

it('the check of an access file ends at its first invalid entry', () => {
  expect(() => parseAccess('{"tokens": [{}, {"unknown": 1}]}')).toThrow(/^tokens\.0\.name: /);
});

it('the refusal of an access file with very many unknown fields is short', () => {
  const fields = Object.fromEntries(Array.from({ length: 1_000 }, (_, i) => [`field${i}`, 1]));
  expect(() => parseAccess(JSON.stringify({ tokens: [], ...fields }))).toThrow(/^.{1,600}$/);
});
