import { adviceOn } from '@circlet/shared/api/alarms.ts';
import type { ChangeStatus } from '@circlet/shared/api/changes.ts';
import { isTransient } from '@circlet/client/final-refusal.ts';
import { CircletError, type NodeInfo, type RawClient, type RequestOptions } from '@circlet/client/index.ts';
import { jsonOf } from '@circlet/client/responses.ts';
import { pause } from '@circlet/client/transport/retry.ts';
import { type Command, InvalidArgumentError, Option } from 'commander';
import { formatDuration } from '../output/duration.ts';
import { EXIT, type ExitCode } from '../output/exit-codes.ts';
import { explain, Failure, reasonOf } from '../output/failure.ts';
import { plural, printable } from '../output/human.ts';
import { backlogOf } from '../output/job-lines.ts';
import { say, sayWarning, writeData, writeJson } from '../output/terminal.ts';
import { statusOf } from '../support/client-results.ts';
import {
  clientFrom,
  type GlobalOptions,
  type OverlayConnection,
  parseEvery,
  type Rollout,
} from '../support/settings.ts';

interface Options extends GlobalOptions {
  readonly members?: number | undefined;
  /** False with `--no-intents`. */
  readonly intents: boolean;
  readonly for: number;
}

type State =
  | {
      readonly kind: 'healthy';
      readonly epoch: number;
      readonly members: number;
      readonly warnings: readonly string[];
    }
  | { readonly kind: 'waiting'; readonly why: string; readonly exit: ExitCode };

const POLL_MS = 500;
const KUBECTL_POLL_MS = 2_000;
/** A coordinator has a node's count from its last heartbeat, which may precede the last transaction by this much. */
const REPORT_AGE_MS_MAX = 2_500;
/** A coordinator that hangs must not use up the whole wait. */
const REQUEST_MS_MAX = 5_000;
/** A proxy that has no backend yet responds as a wrong URL does, so the wait goes on. */
const FOREIGN =
  ' from a proxy or another server, not a coordinator. If this lasts, check the URL and the token';

export function addWait(program: Command): void {
  const command = program
    .command('wait')
    .summary('wait until the cluster is healthy')
    .description(
      'Wait until every node is up, has caught up, has disk space and no lasting alarm, and no data is moving. With --overlay, also wait for rollouts, and for as many nodes as the StatefulSet has pods. Standard error shows what is missing. ' +
        'When the time is up, exits with 6, or with 5 if no coordinator responded.',
    )
    .option('--members <n>', 'also wait until the cluster has exactly this many nodes', parseMembers)
    .option('--no-intents', 'also wait until all transactions are finished')
    .addOption(
      new Option('--for <duration>', 'give up after this long').argParser(parseEvery).default(600_000, '10m'),
    );
  command.action(() => wait(command.optsWithGlobals<Options>()));
}

async function wait(options: Options): Promise<void> {
  const client = clientFrom(options);
  const endsMs = performance.now() + options.for;
  if (!options.intents) await pause(REPORT_AGE_MS_MAX);
  for (let reported = ''; ;) {
    const state = await (options.connection === undefined
      ? stateOf(client, options)
      : stateOnKubernetes(client, options.connection, options));
    if (state.kind === 'healthy') {
      const { epoch, members, warnings } = state;
      for (const warning of warnings) sayWarning(warning);
      if (options.o === 'json') return await writeJson({ epoch, members });
      return await writeData(`epoch ${epoch}: healthy, with ${plural(members, 'node')}\n`);
    }
    const leftMs = endsMs - performance.now();
    if (leftMs <= 0)
      throw new Failure(`not healthy after ${formatDuration(options.for)}: ${state.why}.`, state.exit);
    if (state.why !== reported) say(`waiting: ${state.why}`);
    reported = state.why;
    await pause(Math.min(options.connection === undefined ? POLL_MS : KUBECTL_POLL_MS, leftMs));
  }
}

async function stateOnKubernetes(
  client: RawClient,
  connection: OverlayConnection,
  options: Options,
): Promise<State> {
  let rollout: Rollout | undefined;
  const waiting = (why: string, exit: ExitCode): State => ({
    kind: 'waiting',
    why: rollout?.trouble === undefined ? why : `${why}; ${rollout.trouble}`,
    exit,
  });
  try {
    rollout = connection.rollout();
    // A cluster also looks healthy between two pods of a rollout.
    if (rollout.unfinished.length > 0) return waiting(rollout.unfinished.join('; '), EXIT.degraded);
    await connection.reach();
  } catch (error) {
    if (!(error instanceof Failure)) throw error;
    return waiting(error.message.replace(/\.$/, ''), EXIT.unavailable);
  }
  const state = await stateOf(client, { ...options, members: options.members ?? rollout.members });
  return state.kind === 'waiting' ? waiting(state.why, state.exit) : state;
}

/** Throws on an error that waiting cannot mend, such as a wrong token. */
async function stateOf(client: RawClient, { members, intents }: Options): Promise<State> {
  const limit: RequestOptions = { deadlineMs: REQUEST_MS_MAX };
  try {
    // The move is read last, so that one that begins meanwhile shows in it.
    const [{ outage, alarms = [] }, nodes] = await Promise.all([client.cluster(limit), client.nodes(limit)]);
    const response = await client.request({ ...limit, path: '/v1/cluster/change' });
    const { epoch, phase } = jsonOf(response, { epoch: 'number' }) as ChangeStatus;
    // A coordinator's alarm must not hold up a procedure, which may be its remedy or run beside a dead machine.
    const ofNodes = alarms.filter(({ processes }) => nodes.some(({ name }) => processes.includes(name)));
    const warnings = [
      ...alarms.map((alarm) => printable(`${alarm.text} ${adviceOn(alarm)}`)),
      ...nodes.flatMap((node) => backlogOf(node) ?? []),
    ];
    const reasons = [
      ...(outage === undefined ? [] : [`writes fail (${outage.reason})`]),
      ...nodes.flatMap(shortfallOf),
      ...(intents ? [] : nodes.flatMap(intentsOn)),
      ...ofNodes.map(({ text }) => text.replace(/\.$/, '')),
      ...(phase === null ? [] : ['data is moving']),
      ...(members === undefined || members === nodes.length
        ? []
        : [`the cluster has ${plural(nodes.length, 'node')}, not ${members}`]),
    ];
    return reasons.length === 0
      ? { kind: 'healthy', epoch, members: nodes.length, warnings }
      : { kind: 'waiting', why: printable(reasons.join('; ')), exit: EXIT.degraded };
  } catch (error) {
    if (!(error instanceof CircletError)) throw error;
    if (!isTransient(error)) throw explain('read the status', error);
    const isForeign4xx = error.code.startsWith('http_4');
    return { kind: 'waiting', why: reasonOf(error) + (isForeign4xx ? FOREIGN : ''), exit: EXIT.unavailable };
  }
}

function shortfallOf(node: NodeInfo): string[] {
  const status = statusOf(node);
  if (status !== 'alive') return [`${node.name} is ${status === 'unready' ? 'not ready' : status}`];
  if (node.state !== 'active') return [`${node.name} is ${node.state}`];
  if (node.diskFull === true) return [`${node.name} is out of disk space`];
  return node.backlog === undefined ? [] : [`${node.name} is catching up`];
}

function intentsOn({ name, status, intents }: NodeInfo): string[] {
  if (intents !== undefined)
    return intents.keys === 0 ? [] : [`${name} has ${plural(intents.keys, 'intent')}`];
  return status === 'alive' ? [`${name} has not reported its intents`] : [];
}

function parseMembers(text: string): number {
  if (!/^[1-9]\d{0,3}$/.test(text)) throw new InvalidArgumentError('Give a number of nodes, such as 6.');
  return Number(text);
}
