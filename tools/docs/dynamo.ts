/** Refreshes the code and the stories that the pages of docs/dynamo show. */
import { globSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { storyOf } from '../../simulator/src/dynamo/play.ts';
import { ROOT } from './repository-files.ts';

const DYNAMO_PAGES = globSync('docs/dynamo/*.md', { cwd: ROOT }).toSorted();

/** `<!-- excerpt: PATH NAME ... -->` stands before a block that shows those functions or methods of the file. */
const EXCERPT = /^(<!-- excerpt: (\S+) ([\w ]+) -->\n\n```ts\n).*?^```/gms;
/** A block that begins with the command shows its story. If `...` follows, it shows only the last paragraph. */
const STORY = /^(```console\n\$ npm run dynamo -- ([^\n]+)\n(\.\.\.\n)?).*?^```/gms;

export function refreshed(page: string): string {
  return page
    .replaceAll(EXCERPT, (_, head: string, path: string, names: string) => {
      const functions = names.split(' ').map((name) => functionIn(path, name));
      return `${head}${functions.join('\n\n')}\n\`\`\``;
    })
    .replaceAll(STORY, (_, head: string, args: string, dots: string | undefined) => {
      const story = storyOf(args.split(' '));
      return `${head}${dots === undefined ? story : story.split('\n\n').at(-1)}\n\`\`\``;
    });
}

/** Returns a function with its comment. The formatter puts its closing brace at the indentation of its first line. */
export function functionIn(path: string, name: string): string {
  const comment = String.raw`(?:^ */\*\*(?:(?!\*/).)*\*/\n)?`;
  const declaration = String.raw`^(?:(?:export )?function |( {2})(?:private )?)${name}\((?![^\n]*;$).*?^\1\}$`;
  const found = new RegExp(comment + declaration, 'ms').exec(readFileSync(join(ROOT, path), 'utf8'));
  if (found === null) throw new Error(`docs/dynamo quotes ${name}, which is no longer in ${path}`);
  const [text, indent = ''] = found;
  return text.replaceAll(new RegExp(`^${indent}`, 'gm'), '');
}

if (import.meta.main)
  for (const page of DYNAMO_PAGES)
    writeFileSync(join(ROOT, page), refreshed(readFileSync(join(ROOT, page), 'utf8')));
