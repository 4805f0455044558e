import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

interface Manifest {
  readonly name: string;
  readonly version: string;
  readonly license?: string;
}

export const NOTICES = 'THIRD-PARTY-NOTICES.txt';

/** Returns the licence texts of the libraries that these modules belong to. A bundle must include them. */
export function noticesOf(moduleIds: readonly string[], heading: string): string {
  const packages = new Set(
    moduleIds.flatMap((id) => /^\/.*\/node_modules\/(?:@[^/]+\/)?[^/]+/.exec(id) ?? []),
  );
  const notices = [...packages].toSorted().map((directory) => {
    const { name, version, license } = JSON.parse(
      readFileSync(join(directory, 'package.json'), 'utf8'),
    ) as Manifest;
    const texts = readdirSync(directory, { withFileTypes: true })
      .filter((entry) => entry.isFile() && /^(licen[cs]e|notice)/i.test(entry.name))
      .map((entry) => readFileSync(join(directory, entry.name), 'utf8').trim());
    if (license === undefined && texts.length === 0) throw new Error(`${name} has no licence`);
    return [`${name} ${version} (${license ?? 'see below'})`, ...texts].join('\n\n');
  });
  return `${[heading, ...notices].join(`\n\n${'-'.repeat(80)}\n`)}\n`;
}
