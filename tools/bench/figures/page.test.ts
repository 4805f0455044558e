import { expect, it } from 'vitest';
import { withTables } from './page.ts';

it('a run replaces the tables of the page, and keeps its text', () => {
  const page =
    'Before.\n\n<!-- table: a -->\n\n| old |\n| --- |\n\nBetween.\n\n<!-- table: b -->\n\nAfter.\n';
  expect(withTables(page, { a: '| $1 |', b: '| b |' })).toBe(
    'Before.\n\n<!-- table: a -->\n\n| $1 |\n\nBetween.\n\n<!-- table: b -->\n\n| b |\n\nAfter.\n',
  );
});

it('a table without a place on the page is an error', () => {
  expect(() => withTables('<!-- table: a -->\n', { a: '', b: '' })).toThrow(
    'places for the tables a, but the run has a, b',
  );
});
