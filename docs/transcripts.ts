import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

/** A command of an operations page, and the lines that the page shows as its output. */
export interface Transcript {
  readonly command: string;
  readonly shown: readonly string[];
}

/** Reads the `console` blocks of all operations pages. A line of three dots stands for lines that are left out. */
export function transcripts(): Transcript[] {
  return globSync(join(import.meta.dirname, 'operations/*.md'))
    .flatMap((page) => [...readFileSync(page, 'utf8').matchAll(/^```console\n(.*?)^```/gms)])
    .flatMap(([, block = '']) => block.split(/^\$ /m).slice(1))
    .map((text) => {
      const [command = '', ...output] = text.split('\n');
      return { command, shown: output.filter((line) => line !== '' && line !== '...') };
    });
}

/** Returns the first line of the page that the output lacks, or has in another order. Figures and ids may differ. */
export function firstFalseLine({ shown }: Transcript, output: string): string | undefined {
  const printed = output.split('\n').map(withoutFigures);
  let from = 0;
  for (const line of shown) {
    const at = printed.indexOf(withoutFigures(line), from);
    if (at < 0) return line;
    from = at + 1;
  }
  return undefined;
}

const TOKEN = /circlet_[\w-]{20,}/g;
const ID = /\b[\da-f]{8,}\b/g;
const FIGURE = /(?:\d[\d,.]*(?: [KMG]?i?B\b|ms|[hms](?![a-z]))?)+/g;
const BAR = /[=.]{3,}|(?<= )=+(?= )/g;

function withoutFigures(line: string): string {
  const general = line.replaceAll(TOKEN, '#').replaceAll(ID, '#').replaceAll(FIGURE, '#');
  return general.replaceAll(BAR, '').replaceAll(/\s+/g, ' ').trim();
}
