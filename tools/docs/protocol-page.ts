/** Reads the numbered rules and invariants from the protocol's pages. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT } from './repository-files.ts';

const FOLDER = join(ROOT, 'docs/internals');
/** Has the index and the invariants. The other pages are named `protocol-SUBJECT`. */
const FIRST_PAGE = 'protocol.md';

export interface Rule {
  readonly number: number;
  readonly title: string;
  /** The rule's page and anchor, relative to the folder of the pages. */
  readonly link: string;
}

/** Returns the rules by number, although the pages have them by subject. */
export function protocolRules(): readonly Rule[] {
  return readdirSync(FOLDER)
    .filter((page) => /^protocol(-.+)?\.md$/.test(page))
    .flatMap(rulesOn)
    .toSorted((a, b) => a.number - b.number);
}

function rulesOn(page: string): readonly Rule[] {
  const headings = readFileSync(join(FOLDER, page), 'utf8').matchAll(/^### (\d+)\. (.+)$/gm);
  return Array.from(headings, ([, number, title = '']) => ({
    number: Number(number),
    title,
    link: `${page}#${anchorOf(`${number}. ${title}`)}`,
  }));
}

/** Returns the entries of the index, in its order. */
export function indexedRules(): readonly Rule[] {
  const entries = sectionOfFirstPage('Rules by number').matchAll(/^(\d+)\. \[(.+?)\]\((.+?)\)/gm);
  return Array.from(entries, ([, number, title = '', link = '']) => ({
    number: Number(number),
    title,
    link: link.startsWith('#') ? FIRST_PAGE + link : link,
  }));
}

export function invariantNumbers(): readonly number[] {
  return Array.from(sectionOfFirstPage('Invariants').matchAll(/^(\d+)\. /gm), ([, number]) => Number(number));
}

function sectionOfFirstPage(heading: string): string {
  const sections = readFileSync(join(FOLDER, FIRST_PAGE), 'utf8').split(/^## /m);
  return sections.find((section) => section.startsWith(`${heading}\n`)) ?? '';
}

/** Returns the anchor that GitHub gives a heading. */
export function anchorOf(heading: string): string {
  return heading
    .toLowerCase()
    .replaceAll(/[^\p{L}\p{N} _-]/gu, '')
    .replaceAll(' ', '-');
}
