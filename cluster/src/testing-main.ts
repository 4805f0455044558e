import { createInterface } from 'node:readline';
import { coordinatorOptions } from '@circlet/coordinator/options.ts';
import { must } from '@circlet/shared/assert.ts';
import { OptionError } from '@circlet/shared/config/options.ts';
import { type EmbeddedCluster, startEmbedded } from './embedded.ts';
import { logChannel } from './log-channel.ts';
import type { Command, Reply } from './testing-messages.ts';
import { VERSION } from './version.ts';

/** The child process of `startCluster`: runs an in-memory cluster and the commands on standard input, one at a time. */
let cluster: EmbeddedCluster | undefined;

async function run(command: Command): Promise<unknown> {
  if (command.kind !== 'start')
    return must(cluster, 'the first command is start')[command.kind](command.name);
  const refused: string[] = [];
  cluster = await startEmbedded({
    members: command.replicaCount,
    version: VERSION,
    reconcilers: command.reconcilers,
    corsOrigins: checked('corsOrigins', command.corsOrigins),
    allowedHosts: checked(
      'allowedHosts',
      command.allowedHosts ?? [process.env['CIRCLET_ALLOWED_HOSTS'] ?? ''],
    ),
    log: (_pod, { event, fields }) => {
      if (event === 'reconciler_refused')
        refused.push(`the reconciler "${fields?.['name']}" was refused: ${fields?.['why']}`);
    },
    fatal: (error) => {
      throw error;
    },
  });
  // A server would run on without the module. A test that needs it should fail here, with the reason.
  if (refused.length > 0) throw new Error(refused.join('\n'));
  const { url, adminUrl, replicas } = cluster;
  return { url, adminUrl, replicas };
}

function checked(option: 'corsOrigins' | 'allowedHosts', list: readonly string[]): readonly string[] {
  return list.flatMap((given) => {
    try {
      return coordinatorOptions[option].parse(given);
    } catch (error) {
      throw error instanceof OptionError ? new Error(`${option}: ${error.message}, not "${given}"`) : error;
    }
  });
}

logChannel.subscribe((logged) => process.stdout.write(`${JSON.stringify({ logged })}\n`));
// The pipe closes when the parent ends, however it ends.
process.stdin.on('end', () => process.exit());
for await (const line of createInterface({ input: process.stdin })) {
  const reply = await run(JSON.parse(line) as Command).then(
    (result): Reply => ({ result }),
    (error: unknown): Reply => ({ error: error instanceof Error ? error.message : String(error) }),
  );
  process.stdout.write(`${JSON.stringify(reply)}\n`);
}
