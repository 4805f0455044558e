import { readFileSync, writeFileSync } from 'node:fs';
import { INSTRUMENTS, type Instrument } from './instruments.ts';

/**
 * `npm run docs:metrics` writes the table of docs/operations/metrics.md anew; what stands around it is written by hand. A test
 * compares the two.
 */
export const PAGE = new URL('../../../docs/operations/metrics.md', import.meta.url);
const BEGIN = '<!-- made by `npm run docs:metrics` -->\n';
const END = '\n<!-- end -->';

export function withTable(page: string): string {
  const from = page.indexOf(BEGIN) + BEGIN.length;
  const to = page.indexOf(END);
  if (from < BEGIN.length || to < from) throw new Error(`${PAGE.pathname} has lost the marks of its table`);
  return page.slice(0, from) + table() + page.slice(to);
}

function table(): string {
  const rows = Object.entries(INSTRUMENTS).map(([name, instrument]: [string, Instrument]) => [
    `\`${name}\``,
    instrument.kind,
    `\`${instrument.unit}\``,
    instrument.of,
    attributesOf(instrument),
    instrument.description,
    instrument.worry,
  ]);
  const head = ['name', 'kind', 'unit', 'of', 'attributes', 'what it means', 'when to worry'];
  const widths = head.map((title, i) => Math.max(title.length, ...rows.map((row) => row[i]?.length ?? 0)));
  const line = (cells: readonly string[]) =>
    `| ${cells.map((cell, i) => cell.padEnd(widths[i] ?? 0)).join(' | ')} |`;
  const rule = `| ${widths.map((width) => '-'.repeat(width)).join(' | ')} |`;
  return ['', line(head), rule, ...rows.map(line), ''].join('\n');
}

function attributesOf({ attributes = {} }: Instrument): string {
  return Object.entries(attributes)
    .map(([name, values]) => {
      const told = typeof values === 'string' ? values : values.map((value) => `\`${value}\``).join(', ');
      return `\`${name}\`: ${told}`;
    })
    .join('; ');
}

if (import.meta.main) writeFileSync(PAGE, withTable(readFileSync(PAGE, 'utf8')));
