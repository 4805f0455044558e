import type { ChangePlan, ChangeRequest } from '@circlet/shared/api/changes.ts';
import { Argument, type Command } from 'commander';
import { AdminClient, type AdminOptions } from '../support/admin.ts';
import { changeFrom, type Verb, VERBS } from '../changes/parse-change.ts';
import { STILL_PENDING_ADVICE, untilChosen } from '../changes/chosen.ts';
import { explainingAdminErrors } from '../changes/explain.ts';
import { leaveText, planText, secondsOf, secondsOfAll } from '../changes/plan-table.ts';
import { watchMove } from '../changes/watch.ts';
import { usageFailure } from '../output/failure.ts';
import { addAdminOption, connectionArguments, parseEvery } from '../support/settings.ts';
import { commandLine } from '../output/shell.ts';
import { warnOnSignal } from '../support/signals.ts';
import { sayError, writeData, writeJson } from '../output/terminal.ts';

interface Options extends AdminOptions {
  readonly every?: number;
  readonly loseData?: boolean;
}

export function addCluster(program: Command): void {
  const cluster = program
    .command('cluster')
    .summary('add, remove, replace or reweight storage nodes, or change N')
    .description(
      'Add, remove, replace or reweight storage nodes, or change the number of replicas (N): plan previews a change, ' +
        'commit applies it, watch shows its progress, and cancel rolls it back.',
    );
  addAdminOption(cluster);
  addPlan(cluster);
  addCommit(cluster);
  addWatch(cluster);
  addCancel(cluster);
}

function addPlan(cluster: Command): void {
  const command = cluster
    .command('plan')
    .summary('show what a change would move')
    .description(
      'Show what a change would move, and the command that commits it. To join, or to replace a member, ' +
        'a node must be running with an empty disk. N cannot exceed the number of members, so join nodes before you raise it.',
    );
  addChange(command);
  command.action(async (verb: Verb, words: string[]) => {
    const options = command.optsWithGlobals<Options>();
    const change = changeFrom(verb, words);
    const client = new AdminClient(options);
    const plan = await explainingAdminErrors('plan the change', client.plan(change));
    const commit = commitCommand(command, plan, verb, words);
    const leaving = leaveText(change);
    if (options.o === 'json') await writeJson(documentOf(plan, commit));
    else await writeData(`${planText(plan)}${leaving}\nCommit it with:\n  ${commit}\n`);
  });
}

function addCommit(cluster: Command): void {
  const command = cluster
    .command('commit')
    .summary('apply a planned change')
    .description(
      'Apply a planned change, with the arguments that plan printed, and wait until the members have chosen it. It is refused if the ' +
        'topology has changed since the plan. Running it again is safe.',
    )
    .argument('<digest>', 'the digest that plan printed')
    .option('--lose-data', 'go ahead although the dead members may have the only copies of some writes');
  addChange(command);
  command.action(async (digest: string, verb: Verb, words: string[]) => {
    const options = command.optsWithGlobals<Options>();
    if (!/^[0-9a-f]{32}$/.test(digest))
      throw usageFailure('a digest is 32 hexadecimal digits: copy the command that the plan printed.');
    const change = changeFrom(verb, words);
    if (options.loseData === true && verb !== 'replace' && verb !== 'remove')
      throw usageFailure('--lose-data applies only to replace and remove: no other change loses data.');
    warnOnSignal(() => sayError(`interrupted. ${STILL_PENDING_ADVICE}`));
    const client = new AdminClient(options);
    await printChosen(
      options,
      'commit the change',
      commitUntilChosen(client, change, digest, options.loseData),
    );
  });
}

function addWatch(cluster: Command): void {
  const command = cluster
    .command('watch')
    .summary('show the progress of a change')
    .description('Show the progress of each node that receives data, until the move ends.')
    .option('--every <duration>', 'refresh interval (default: 1s on a terminal, 5s elsewhere)', parseEvery);
  command.action(async () => {
    const options = command.optsWithGlobals<Options>();
    const client = new AdminClient(options);
    await watchMove(client, { everyMs: options.every, json: options.o === 'json' });
  });
}

function addCancel(cluster: Command): void {
  const command = cluster
    .command('cancel')
    .summary('roll back a change in progress')
    .description(
      'Roll back a change while nodes are still copying data. Once reads have switched to the new owners, the change runs to its end, ' +
        'and only another change can undo it. Completed waves stay in place, including one that changed N.',
    );
  command.action(async () => {
    const options = command.optsWithGlobals<Options>();
    warnOnSignal(() =>
      sayError('interrupted. The cancellation may still take effect: check with "circlet cluster watch".'),
    );
    const client = new AdminClient(options);
    await printChosen(options, 'cancel the change', cancelUntilChosen(client));
  });
}

function addChange(command: Command): void {
  command
    .addArgument(new Argument('<change>', 'the kind of change').choices(VERBS))
    .argument(
      '[args...]',
      'join, leave and remove (of a dead node): NAME...; replace: OLD NEW; weight: NAME=N; replicas: N',
    );
}

async function commitUntilChosen(
  client: AdminClient,
  change: ChangeRequest,
  digest: string,
  losesData = false,
) {
  return await untilChosen(async () => await client.commit(change, digest, losesData));
}

async function cancelUntilChosen(client: AdminClient) {
  const proposal = await client.cancel();
  return proposal.status === 'chosen'
    ? proposal
    : await commitUntilChosen(client, { verb: 'cancel' }, proposal.digest);
}

async function printChosen(
  options: Options,
  action: string,
  work: Promise<{ digest: string; epoch: number }>,
): Promise<void> {
  const { digest, epoch } = await explainingAdminErrors(action, work, STILL_PENDING_ADVICE);
  if (options.o === 'json') await writeJson({ status: 'chosen', digest, epoch });
  else await writeData(`chosen: epoch ${epoch}\n`);
}

function commitCommand(
  planning: Command,
  { digest, givenUp }: ChangePlan,
  verb: Verb,
  words: readonly string[],
): string {
  const loseDataFlag = givenUp.length === 0 ? [] : ['--lose-data'];
  return commandLine(
    'cluster commit',
    [digest, verb, ...words],
    [...loseDataFlag, ...connectionArguments(planning)],
  );
}

function documentOf(plan: ChangePlan, commit: string): unknown {
  const { digest, epoch, transfers, givenUp, waitsFor, warnings, replicasChange, disk } = plan;
  return {
    digest,
    epoch,
    transfers: transfers.map((transfer) => ({ ...transfer, seconds: secondsOf(transfer) ?? null })),
    seconds: secondsOfAll(plan) ?? null,
    givenUp,
    waitsFor,
    warnings,
    replicasChange,
    disk,
    commit,
  };
}
