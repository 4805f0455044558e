import { expect, it } from 'vitest';
import { isJson } from './formats.ts';
import { checkJson } from './json-fault.ts';

it.each([
  ['', 'line 1, column 1 needs a value'],
  ['{\n  "a": 1,\n}', 'line 3, column 1 needs a name in double quotes'],
  ['{"a" 1}', 'line 1, column 6 needs a colon'],
  ['[1, 2 3]', 'line 1, column 7 needs a comma or ]'],
  ['["tea\n"]', 'line 1, column 6 needs a closing quote'],
  ['"\\x"', 'line 1, column 2 needs a valid escape'],
  ['{} x', 'line 1, column 4 needs the end of the text'],
])('the fault in the JSON %j is that %s', (text, fault) => {
  expect(() => checkJson(text)).toThrow(fault);
});

it('the check agrees with JSON.parse on every change of one character in a document', () => {
  const json = '{"a\\u00e9\\n😀": [-1.5e+3, 0, true, null, {}, []], "b": {"c": "d"}}';
  const isAccepted = (text: string) => {
    try {
      checkJson(text);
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
  expect(texts.filter((text) => isAccepted(text) !== isJson(text))).toEqual([]);
});
