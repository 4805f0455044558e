import type { Command } from 'commander';
import { EXIT, type ExitCode } from '../output/exit-codes.ts';
import {
  type Explained,
  type ExplainedCall,
  type ExplainedOperation,
  type Explanation,
  explainRequest,
} from '../support/explained.ts';
import { explaining } from '../output/failure.ts';
import { plural } from '../output/human.ts';
import {
  type GlobalOptions,
  type QuorumOptions,
  addQuorumOptions,
  clientFrom,
  parseHeaderText,
} from '../support/settings.ts';
import { type Column, formatTable } from '../output/table.ts';
import { sayError, writeData, writeJson } from '../output/terminal.ts';
import { checkedName } from '../support/name-checks.ts';

interface Options extends GlobalOptions, QuorumOptions {
  readonly context?: string;
}

/** `circlet explain get|put`: a request that is made for real, and how its answer came about. */
export function addExplain(program: Command): void {
  const explain = program
    .command('explain')
    .summary('show how the answer to a get or put comes about')
    .description(
      'Get or put a key, and show who was asked, who answered what and when, and who was passed over and why.',
    );
  const get = explain
    .command('get')
    .summary('read a key')
    .argument('<bucket>')
    .argument('<key>')
    .option('--context <token>', 'answer at least as new as what this context has seen', parseHeaderText);
  addQuorumOptions(get);
  get.action(async (bucket: string, key: string) => {
    process.exitCode = await run(bucket, key, undefined, get.optsWithGlobals<Options>());
  });
  const put = explain
    .command('put')
    .summary('write a key')
    .description('Write a value, as "circlet put" does: it is there afterwards.')
    .argument('<bucket>')
    .argument('<key>')
    .argument('<value>')
    .option('--context <token>', 'what the value replaces, from an earlier get', parseHeaderText);
  addQuorumOptions(put);
  put.action(async (bucket: string, key: string, value: string) => {
    process.exitCode = await run(bucket, key, Buffer.from(value), put.optsWithGlobals<Options>());
  });
}

async function run(
  bucket: string,
  key: string,
  value: Buffer | undefined,
  options: Options,
): Promise<ExitCode> {
  const name = checkedName(bucket, key);
  const client = clientFrom(options);
  const explained = await explaining(
    `${value === undefined ? 'read' : 'write'} ${name}`,
    explainRequest(client, bucket, key, value, options.context),
  );
  if (options.o === 'json') await writeJson({ bucket, key, ...explained });
  else await writeData(drawn(explained.explanation));
  return exitOf(explained);
}

function exitOf({ status, code }: Explained): ExitCode {
  if (status < 400) return EXIT.ok;
  sayError(`The answer was ${status} ${code ?? ''}`.trimEnd() + '.');
  return status === 404 ? EXIT.notFound : EXIT.unavailable;
}

function drawn({ traceId, operations }: Explanation): string {
  return `${operations.map(drawnOperation).join('\n')}\ntrace ${traceId}\n`;
}

function drawnOperation(operation: ExplainedOperation): string {
  const { does, epoch, vnode, replicas, need, callsOmitted = 0, repairs } = operation;
  const head = `${does}: ${need} of ${replicas} needed  vnode ${vnode}  epoch ${epoch}\n`;
  const repaired = repairs.length === 0 ? '' : `sent what they lack: ${repairs.join(', ')}\n`;
  const omitted = callsOmitted === 0 ? '' : `${plural(callsOmitted, 'more call')} did not fit the response\n`;
  return head + formatTable(COLUMNS, rowsOf(operation)) + omitted + repaired;
}

interface Row {
  readonly node: string;
  readonly role: string;
  readonly call: ExplainedCall | undefined;
  readonly skipped: string | undefined;
  /** Of the whole operation. */
  readonly endMs: number;
}

/** The calls in their order, then those who were not asked. */
function rowsOf({ nodes, calls }: ExplainedOperation): readonly Row[] {
  const endMs = Math.max(...calls.map(({ afterMs, tookMs = 0 }) => afterMs + tookMs), 0.01);
  const of = (name: string) => nodes.find(({ node }) => node === name);
  const asked = calls.map((call) => {
    const { role = '?', skipped } = of(call.node) ?? {};
    return { node: call.node, role, call, skipped, endMs };
  });
  const others = nodes
    .filter(({ node }) => !calls.some((call) => call.node === node))
    .map(({ node, role, skipped }) => ({ node, role, call: undefined, skipped, endMs }));
  return [...asked, ...others];
}

const BAR_WIDTH = 24;

function barOf({ call, endMs }: Row): string {
  if (call === undefined) return '';
  const from = Math.round((call.afterMs / endMs) * BAR_WIDTH);
  const to =
    call.tookMs === undefined ? BAR_WIDTH : Math.round(((call.afterMs + call.tookMs) / endMs) * BAR_WIDTH);
  const bar = call.tookMs === undefined ? '.' : '=';
  return ' '.repeat(Math.min(from, BAR_WIDTH - 1)) + bar.repeat(Math.max(1, to - from));
}

function answerOf({ call, skipped }: Row): string {
  if (call === undefined) return skipped === undefined ? 'not asked' : `passed over: ${inWords(skipped)}`;
  if (call.outcome === undefined) return 'not waited for';
  return [inWords(call.outcome), call.digest, call.isHint ? '(as a hint)' : undefined]
    .filter((word) => word !== undefined)
    .join(' ');
}

const inWords = (code: string) => code.replaceAll('_', ' ');
const inMs = (ms: number | undefined) => (ms === undefined ? '-' : ms.toFixed(2));

const COLUMNS: readonly Column<Row>[] = [
  { title: 'NODE', value: (row) => row.node },
  { title: 'ROLE', value: (row) => row.role },
  { title: 'ASKED', value: (row) => row.call?.asked ?? '-' },
  { title: 'MS', value: (row) => inMs(row.call?.tookMs), align: 'right' },
  { title: 'WHEN', value: (row) => barOf(row).padEnd(BAR_WIDTH) },
  { title: 'ANSWER', value: answerOf },
];
