import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import manifest from '../../package.json' with { type: 'json' };
import { repositoryFiles } from '../docs/repository-files.ts';

const ROOT = join(import.meta.dirname, '../..');
/** In an archive's name, the platform follows the version. */
const VERSION = /\d+\.\d+\.\d+(?:-(?!linux|darwin)[a-z]+(?:\.\d+)?)?/;

/** The files that repeat the version of the root's package.json, and the text that precedes it there. */
const COPIES = [
  { files: /^\w+\/package\.json$/, after: /"version": "/ },
  { files: /package(-lock)?\.json$/, after: /"@circlet\/\w+": "/ },
  { files: /^package-lock\.json$/, after: /"name": "@?circlet[/\w]*",\s+"version": "/ },
  { files: /pyproject\.toml$/, after: /\nversion = "/ },
  { files: /Containerfile$/, after: /ARG VERSION=/ },
  { files: /overlays\/\w+\/kustomization\.yaml$/, after: /newTag: / },
  {
    files: /((?<!CHANGELOG)\.md|\.yaml|Containerfile)$/,
    after: /circlet-(?:(?:storage|coordinator|dev|\$role):)?|nodes {2}version /,
  },
];

/** Returns the new text of each file that names another version than the given one. */
export function editsFor(version: string): Map<string, string> {
  if (VERSION.exec(version)?.[0] !== version)
    throw new Error(`"${version}" is not a version such as 1.2.3 or 1.2.3-rc.1`);
  const edits = new Map<string, string>();
  for (const file of repositoryFiles()) {
    const prefixes = COPIES.filter(({ files }) => files.test(file)).map(({ after }) => after.source);
    if (prefixes.length === 0) continue;
    const text = readFileSync(join(ROOT, file), 'utf8');
    const copy = new RegExp(`(?<prefix>${prefixes.join('|')})${VERSION.source}`, 'g');
    const edited = text.replaceAll(copy, `$<prefix>${version}`);
    if (edited !== text) edits.set(file, edited);
  }
  return edits;
}

if (import.meta.main)
  for (const [file, text] of editsFor(manifest.version)) writeFileSync(join(ROOT, file), text);
