import { expect, it } from 'vitest';
import { scanJson } from './json-text.ts';

it.each([
  ['', 'line 1, column 1 needs a value'],
  ['{\n  "a": 1,\n}', 'line 2, column 9 has a trailing comma'],
  ['{a: 1}', 'line 1, column 2 needs a name in double quotes'],
  ['{"a" 1}', 'line 1, column 6 needs a colon'],
  ['[1, 2 3]', 'line 1, column 7 needs a comma or ]'],
  ['["tea\n"]', 'line 1, column 6 needs a closing quote'],
  ['"\\x"', 'line 1, column 2 needs a valid escape'],
  ['[\r\n// a\r\n]', 'line 2, column 1 needs a value, not a comment'],
  ['{} x', 'line 1, column 4 needs the end of the text'],
])('the fault in the JSON %j is that %s', (text, fault) => {
  expect(() => scanJson(text)).toThrow(fault);
});

it('the check agrees with JSON.parse on every change of one character in a document', () => {
  const json = '{"a\\u00e9\\n😀": [-1.5e+3, 0, true, null, {}, []], "b": {"c": "d"}}';
  const isAccepted = (text: string, read: (text: string) => unknown) => {
    try {
      read(text);
      return true;
    } catch {
      return false;
    }
  };
  const texts = Array.from({ length: json.length }, (_, at) =>
    ['', ...'{}[],:"\\0.e- \n\u00a0'.split('')].map(
      (other) => json.slice(0, at) + other + json.slice(at + 1),
    ),
  ).flat();
  expect(texts.filter((text) => isAccepted(text, scanJson) !== isAccepted(text, JSON.parse))).toEqual([]);
});
