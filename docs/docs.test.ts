/** Checks that the references in the documentation and in the source lead somewhere. */
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import { anchorOf, invariantNumbers, protocolRules } from '../tools/docs/protocol-page.ts';
import { repositoryFiles, ROOT } from '../tools/docs/repository-files.ts';

const files = repositoryFiles();
const pages = files.filter((file) => file.endsWith('.md'));
const sources = files.filter((file) => /\.(m?ts|m?js|ya?ml|conf|py|go)$|Dockerfile$|^\.ci\//.test(file));

const read = (file: string) => readFileSync(join(ROOT, file), 'utf8');
const proseOf = (page: string) => read(page).replaceAll(/^ *```.*?^ *```/gms, '');

/** GitHub numbers the anchors of repeated headings. */
function anchorsOf(page: string): readonly string[] {
  const anchors = Array.from(proseOf(page).matchAll(/^#+ (.+)$/gm), ([, heading = '']) =>
    anchorOf(heading.replaceAll(/\]\([^)]*\)/g, '')),
  );
  return anchors.map((anchor, i) => {
    const earlier = anchors.slice(0, i).filter((each) => each === anchor).length;
    return earlier === 0 ? anchor : `${anchor}-${earlier}`;
  });
}

const hasAnchor = (path: string, anchor: string | undefined) =>
  anchor === undefined || !path.endsWith('.md') || anchorsOf(path).includes(anchor);

it('every link in a Markdown file leads to a file, and every anchor to a heading', () => {
  const links = pages.flatMap((page) =>
    Array.from(proseOf(page).matchAll(/\]\((?![a-z]+:)([^)\s]+)\)/g), ([, target = '']) => ({
      page,
      target,
    })),
  );
  const broken = links.filter(({ page, target }) => {
    const [file = '', anchor] = target.split('#');
    const path = file === '' ? page : join(dirname(page), file);
    return !existsSync(join(ROOT, path)) || !hasAnchor(path, anchor);
  });
  expect(links).not.toEqual([]);
  expect(broken).toEqual([]);
});

/** A whole path with an optional anchor, unless it is part of a URL, an absolute path, a glob or a template. */
const PATH =
  /(?<![\w./@*}$:\\-])((?:[\w.-]+\/)*\w[\w.-]*\.(?:md|m?ts|m?js|json|ya?ml|conf|py|go))(?![\w/(*-]|\.\w)(?:#([\w-]+))?/g;
const COMMENT = /^\s*(\/\/|\/?\*|#)|\s(\/\/|#) /;
const TOP_FOLDERS = new Set(files.filter((file) => file.includes('/')).map((file) => file.split('/')[0]));

/** Sources whose paths name files that they create. */
const FIXTURES = [
  'simulator/src/campaign/commit.integration.test.ts',
  'tools/scripts/lint.long.test.ts',
  'tools/docs/test-map.ts',
];
/** Build output, hidden folders, elided paths and placeholders. */
const NOT_IN_REPOSITORY = /^(dist\/|node_modules\/|\.\w|\.\.\.|NAME\.)/;

/**
 * Whether a path must be a file of the repository. Strings also name files that a program creates, so there
 * only pages and paths from the root count. The compiler checks imports.
 */
function isReference(path: string, line: string): boolean {
  if (NOT_IN_REPOSITORY.test(path)) return false;
  if (path.endsWith('.md')) return true;
  if (COMMENT.test(line)) return path.includes('/') || path.endsWith('.ts');
  return path.includes('/') && TOP_FOLDERS.has(path.split('/')[0]) && !path.endsWith('.js');
}

it('every repository path in a comment or string exists, in full or as a suffix', () => {
  const references = sources
    .filter((source) => !FIXTURES.includes(source))
    .flatMap((source) =>
      read(source)
        .split('\n')
        .flatMap((line) =>
          [...line.matchAll(PATH)].flatMap(([, path = '', anchor]) =>
            isReference(path, line) ? { source, path, anchor } : [],
          ),
        ),
    );
  const stale = references.filter(({ path, anchor }) => {
    const suffix = `/${path.replace(/^(\.\.?\/)+/, '')}`;
    return !files.some((file) => `/${file}`.endsWith(suffix) && hasAnchor(file, anchor));
  });
  expect(references).not.toEqual([]);
  expect(stale).toEqual([]);
});

it.each([
  ['rule', protocolRules().map(({ number }) => number)],
  ['invariant', invariantNumbers()],
])('every %s that is cited by number is in the protocol', (word, numbers) => {
  const citation = new RegExp(String.raw`\b${word}s? (\d+(?:(?:,| and| to|, and) \d+)*)`, 'gi');
  const cited = [...sources, ...pages].flatMap((file) => {
    // A citation can wrap onto the next line of a comment.
    const text = read(file).replaceAll(/\n\s*(\*|\/\/|#)?\s*/g, ' ');
    return [...text.matchAll(citation)].flatMap(([, list = '']) =>
      list.split(/\D+/).map((number) => ({ file, number: Number(number) })),
    );
  });
  expect(cited).not.toEqual([]);
  expect(cited.filter(({ number }) => !numbers.includes(number))).toEqual([]);
});
