import { resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { coordinatorOptions } from '@circlet/coordinator/options.ts';
import { OptionError } from '@circlet/shared/config/options.ts';
import { Command } from 'commander';
import { type EmbeddedCluster, startEmbedded } from './embedded.ts';
import { type LoggedError, logChannel } from './log-channel.ts';
import { parseCommand } from './testing-commands.ts';
import type { Output, Reply, StartCommand } from './testing-messages.ts';
import { VERSION } from './version.ts';

/**
 * `circlet test-cluster`, and the child process of `startCluster`: runs an in-memory cluster and the commands on standard input,
 * one at a time.
 */
const HELP = `
Each line of stdin is a command, and gets one line of stdout in reply:

  {"kind":"start"}
      {"result":{"url":...,"adminUrl":...,"replicas":["storage-0",...]}}
  {"kind":"stopReplica","name":"storage-0"}
  {"kind":"startReplica","name":"storage-0"}
      {"result":null}

"start" also takes replicaCount, reconcilers, corsOrigins and allowedHosts.
A failed command gets {"error":TEXT}. Lines {"logged":...} are not replies.
The cluster ends when stdin closes.`;
/** How long commands may still take after standard input has closed. */
const LAST_COMMANDS_MS = 10_000;

let cluster: EmbeddedCluster | undefined;

async function run(line: string): Promise<unknown> {
  const command = parseCommand(line);
  if (command.kind === 'start') {
    if (cluster !== undefined) throw new Error('the cluster has already started');
    cluster = await start(command);
    const { url, adminUrl, replicas } = cluster;
    return { url, adminUrl, replicas };
  }
  if (cluster === undefined) throw new Error('the cluster has not started: send {"kind":"start"} first');
  return cluster[command.kind](command.name);
}

async function start(command: StartCommand): Promise<EmbeddedCluster> {
  const refused: string[] = [];
  const started = await startEmbedded({
    members: command.replicaCount ?? undefined,
    version: VERSION,
    reconcilers: command.reconcilers ? resolve(command.reconcilers) : undefined,
    corsOrigins: checked('corsOrigins', command.corsOrigins ?? []),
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
  if (refused.length === 0) return started;
  await started.stop();
  throw new Error(refused.join('\n'));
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

new Command('circlet test-cluster')
  .description('Run an empty cluster in memory for a test, on free ports of 127.0.0.1')
  .addHelpText('after', HELP)
  .parse();

const write = process.stdout.write.bind(process.stdout);
const send = (output: Output) => new Promise((done) => write(`${JSON.stringify(output)}\n`, done));
// What a reconciler prints must not be taken for a reply.
process.stdout.write = process.stderr.write.bind(process.stderr);
// Both pipes close when the parent ends, however it ends.
process.stdout.on('error', () => process.exit(1));
process.stdin.on('end', () => setTimeout(() => process.exit(1), LAST_COMMANDS_MS));

logChannel.subscribe((logged) => void send({ logged: logged as LoggedError }));
for await (const line of createInterface({ input: process.stdin })) {
  const reply = await run(line).then(
    (result): Reply => ({ result: result ?? null }),
    (error: unknown): Reply => ({ error: error instanceof Error ? error.message : String(error) }),
  );
  await send(reply);
}
process.exit();
