import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { NewUser } from '../tools/testing/new-user.ts';

/** A trailing comment can say that a command "keeps running", what it "prints:", or that it returns "both:" of two values. */
export interface ReadmeCommand {
  readonly command: string;
  readonly keepsRunning?: boolean;
  readonly prints: string | undefined;
  readonly siblings?: readonly string[] | undefined;
}

export const README_COMMANDS = commandsOf('../README.md');
export const FAILURE_COMMANDS = commandsOf('try-a-failure.md');

function commandsOf(page: string): readonly ReadmeCommand[] {
  return [...readFileSync(join(import.meta.dirname, page), 'utf8').matchAll(/^```sh\n(.*?)\n^```/gms)]
    .flatMap(([, block = '']) => block.split('\n'))
    .map((line) => {
      const [command = '', comment = ''] = line.split(/ +# /);
      return {
        command,
        keepsRunning: comment.startsWith('keeps running'),
        prints: /^prints: (.*)/.exec(comment)?.[1],
        siblings: /\bboth: (.*)/.exec(comment)?.[1]?.split(' and '),
      };
    });
}

/** Runs a command that ends by itself, and checks its output. */
export async function runReadmeCommand(
  user: NewUser,
  cwd: string,
  { command, prints, siblings }: ReadmeCommand,
): Promise<void> {
  const strictCurl = 'curl() { command curl -sS --fail-with-body "$@"; }';
  const { stdout, stderr } = await user.run(`${strictCurl}; ${command}`, cwd);
  if (prints !== undefined) assert.equal(stdout.trim(), prints, `${command} printed ${stdout}`);
  if (siblings !== undefined) {
    const bodies = Array.from(stdout.matchAll(/\r\n\r\n(.*)\r\n--/g), ([, body = '']) => body);
    assert.deepEqual(bodies.toSorted(), siblings.toSorted(), `${command} printed ${stdout}`);
  }
  assert.doesNotMatch(stderr, /EBADENGINE|Warning/);
}
