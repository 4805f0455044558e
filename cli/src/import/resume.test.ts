import { expect, test } from 'vitest';
import { resumeCommand } from './resume.ts';

test('the resume command is the original command with --skip for the settled records', () => {
  expect(resumeCommand(['import', 'b', 'my file.csv', '--key', 'id'], 12)).toBe(
    "circlet import b 'my file.csv' --key id --skip 12",
  );
});

test('the resume command replaces an earlier --skip', () => {
  expect(resumeCommand(['import', '--skip', '5', 'b', 'f', '--skip=6'], 9)).toBe(
    'circlet import b f --skip 9',
  );
});

test('the resume command has no --skip when there is nothing to skip', () => {
  expect(resumeCommand(['import', 'b', "it's"], 0)).toBe(String.raw`circlet import b 'it'\''s'`);
  expect(resumeCommand(['import', 'b', '', '--skip', '3'], undefined)).toBe("circlet import b ''");
});

test('the resume command puts --skip before the -- that ends the options', () => {
  expect(resumeCommand(['import', '--', '-b', 'f'], 2)).toBe('circlet import --skip 2 -- -b f');
});
