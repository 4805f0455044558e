import type { Command } from 'commander';
import { printableJson } from '../output/human.ts';
import { newToken } from '../support/new-token.ts';
import { needsNoCluster } from '../support/overlay-option.ts';
import type { GlobalOptions } from '../support/settings.ts';
import { addTokenOptions, type TokenOptions } from '../support/token-options.ts';
import { say, writeData, writeJson } from '../output/terminal.ts';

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
    .argument('<name>', 'name of the client, which appears in the log');
  addTokenOptions(command);
  needsNoCluster(command);
  command.action(async (name: string) => {
    const { bucket, may, expires, o } = command.optsWithGlobals<GlobalOptions & TokenOptions>();
    const { token, entry } = newToken(name, bucket, may, expires);
    if (o === 'json') {
      await writeJson({ token, entry });
      return;
    }
    await writeData(`${token}\n`);
    say(`Give that token to ${name}, and add this entry to "tokens" in the access file:`);
    say(printableJson(JSON.stringify(entry)));
  });
}
