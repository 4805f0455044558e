import { type Command, InvalidArgumentError } from 'commander';
import { printableJson } from '../output/human.ts';
import { newToken, RIGHTS } from '../support/new-token.ts';
import type { GlobalOptions } from '../support/settings.ts';
import { say, writeData, writeJson } from '../output/terminal.ts';

interface Options extends GlobalOptions {
  readonly bucket: readonly string[];
  readonly may: readonly string[];
}

/**
 * Adds `circlet token`, which works offline. The operator adds the entry to the access file; the token itself
 * is stored nowhere.
 */
export function addToken(program: Command): void {
  const command = program
    .command('token')
    .summary('create a token for a client')
    .description(
      'Create a bearer token and its entry for the access file of the coordinators. The token is shown only once.',
    )
    .argument('<name>', 'name of the client, which appears in the log')
    .option(
      '--bucket <name>',
      'bucket to grant access to, or a prefix followed by *; repeatable',
      collect,
      [],
    )
    .option('--may <rights>', `any of ${RIGHTS.join(',')}`, parseRights, ['read', 'write']);
  command.action(async (name: string) => {
    const { bucket, may, o } = command.optsWithGlobals<Options>();
    const { token, entry } = newToken(name, bucket.length === 0 ? ['*'] : bucket, may);
    if (o === 'json') {
      await writeJson({ token, entry });
      return;
    }
    await writeData(`${token}\n`);
    say(`Give that token to ${name}, and add this entry to "tokens" in the access file:`);
    say(printableJson(JSON.stringify(entry)));
  });
}

function collect(bucket: string, previous: readonly string[]): readonly string[] {
  return [...previous, bucket];
}

function parseRights(text: string): readonly string[] {
  const rights = text.split(',');
  if (!rights.every((right) => RIGHTS.includes(right)))
    throw new InvalidArgumentError(`Give one or more of ${RIGHTS.join(',')}.`);
  return rights;
}
