/** Reads the numbered rules and invariants from the protocol page. */
import { readFileSync } from 'node:fs';

const PROTOCOL_PAGE = new URL('../../docs/internals/protocol.md', import.meta.url);

export interface Rule {
  readonly number: number;
  readonly title: string;
}

/** Returns the rules by number, although the page has them by topic. */
export function protocolRules(): readonly Rule[] {
  const headings = readFileSync(PROTOCOL_PAGE, 'utf8').matchAll(/^### (\d+)\. (.+)$/gm);
  const rules = Array.from(headings, ([, number, title = '']) => ({ number: Number(number), title }));
  return rules.toSorted((a, b) => a.number - b.number);
}

export function invariantNumbers(): readonly number[] {
  const [, section = ''] = readFileSync(PROTOCOL_PAGE, 'utf8').split(/^## Invariants$/m);
  return Array.from(section.matchAll(/^(\d+)\. /gm), ([, number]) => Number(number));
}

/** Returns the anchor that GitHub gives a heading. */
export function anchorOf(heading: string): string {
  return heading
    .toLowerCase()
    .replaceAll(/[^\p{L}\p{N} _-]/gu, '')
    .replaceAll(' ', '-');
}
