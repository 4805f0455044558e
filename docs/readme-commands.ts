import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { NewUser } from '../tools/testing/new-user.ts';

/** A trailing comment can say that a command "keeps running", or what it "prints:". */
export interface ReadmeCommand {
  readonly command: string;
  readonly keepsRunning?: boolean;
  readonly prints: string | undefined;
}

const readme = readFileSync(join(import.meta.dirname, '../README.md'), 'utf8');

export const README_COMMANDS: readonly ReadmeCommand[] = [...readme.matchAll(/^```sh\n(.*?)\n^```/gms)]
  .flatMap(([, block = '']) => block.split('\n'))
  .map((line) => {
    const [command = '', comment = ''] = line.split(/ +# /);
    return {
      command,
      keepsRunning: comment.startsWith('keeps running'),
      prints: /^prints: (.*)/.exec(comment)?.[1],
    };
  });

/** Runs a command that ends by itself, and checks its output. */
export async function runReadmeCommand(
  user: NewUser,
  cwd: string,
  { command, prints }: ReadmeCommand,
): Promise<void> {
  const strictCurl = 'curl() { command curl -sS --fail-with-body "$@"; }';
  const { stdout, stderr } = await user.run(`${strictCurl}; ${command}`, cwd);
  if (prints !== undefined) assert.equal(stdout.trim(), prints, `${command} printed ${stdout}`);
  assert.doesNotMatch(stderr, /EBADENGINE|Warning/);
}
