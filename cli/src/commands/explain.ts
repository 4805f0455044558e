import type { Command } from 'commander';
import { EXIT, type ExitCode } from '../output/exit-codes.ts';
import {
  type Explained,
  type ExplainedCall,
  type ExplainedOperation,
  type Explanation,
  explainRequest,
} from '../support/explained.ts';
import { type AtomicOption, addAtomicOption } from '../support/atomic-option.ts';
import { mentionOtherKey } from '../support/other-kind.ts';
import { explaining } from '../output/failure.ts';
import { plural, printable } from '../output/human.ts';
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

interface Options extends GlobalOptions, QuorumOptions, AtomicOption {
  readonly context?: string;
}

/** Adds `circlet explain get|put`, which makes a real request and shows the replica calls behind it. */
export function addExplain(program: Command): void {
  const explain = program
    .command('explain')
    .summary('show the replica calls of a get or put')
    .description(
      'Get or put a key, and show which nodes were called, what each replied and when, and which were skipped and why.',
    );
  const get = explain
    .command('get')
    .summary('read a key')
    .argument('<bucket>')
    .argument('<key>')
    .option('--context <token>', 'return a state at least as new as this context', parseHeaderText);
  addAtomicOption(get);
  addQuorumOptions(get);
  get.action(async (bucket: string, key: string) => {
    process.exitCode = await run(bucket, key, undefined, get.optsWithGlobals<Options>());
  });
  const put = explain
    .command('put')
    .summary('write a key')
    .description('Write a value, as "circlet put" does. This is not a dry run.')
    .argument('<bucket>')
    .argument('<key>')
    .argument('<value>')
    .option(
      '--context <token>',
      'replace the values that this context covers (from an earlier get)',
      parseHeaderText,
    );
  addAtomicOption(put);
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
    explainRequest(client, bucket, key, value, options.context, options.atomic),
  );
  if (options.o === 'json') await writeJson({ bucket, key, ...explained });
  else await writeData(formatExplanation(explained.explanation));
  const code = exitOf(explained);
  if (code === EXIT.notFound) await mentionOtherKey(client, bucket, key, options, 'read');
  return code;
}

function exitOf({ status, code }: Explained): ExitCode {
  if (status < 400) return EXIT.ok;
  sayError(`The response was ${status} ${code ?? ''}`.trimEnd() + '.');
  return status === 404 ? EXIT.notFound : EXIT.unavailable;
}

export function formatExplanation({ traceId, operations }: Explanation): string {
  return `${operations.map(formatOperation).join('\n')}\ntrace ${traceId}\n`;
}

function formatOperation(operation: ExplainedOperation): string {
  const { does, epoch, vnode, replicas, need, callsOmitted = 0, repairs } = operation;
  const head = `${does}: ${need} of ${replicas} needed  vnode ${vnode}  epoch ${epoch}\n`;
  const repaired = repairs.length === 0 ? '' : `read repair sent to: ${repairs.join(', ')}\n`;
  const omitted = callsOmitted === 0 ? '' : `${plural(callsOmitted, 'more call')} did not fit the response\n`;
  return head + formatTable(COLUMNS, rowsOf(operation)) + omitted + crossingsOf(operation) + repaired;
}

function crossingsOf({ nodes, calls }: ExplainedOperation): string {
  const far = nodes.flatMap(({ node, otherZone }) =>
    otherZone !== undefined && calls.some((call) => call.node === node) ? `${node} (${otherZone})` : [],
  );
  return far.length === 0 ? '' : `called in other zones: ${printable(far.join(', '))}\n`;
}

interface Row {
  readonly node: string;
  readonly role: string;
  readonly call: ExplainedCall | undefined;
  readonly skipped: string | undefined;
  /** When the whole operation ended, which scales the bars. */
  readonly endMs: number;
}

/** Returns a row for each call, in order, and then one for each node that was not called. */
function rowsOf({ nodes, calls }: ExplainedOperation): readonly Row[] {
  const endMs = Math.max(...calls.map(({ afterMs, tookMs = 0 }) => afterMs + tookMs), 0.01);
  const nodeNamed = (name: string) => nodes.find(({ node }) => node === name);
  const called = calls.map((call) => {
    const { role = '?', skipped } = nodeNamed(call.node) ?? {};
    return { node: call.node, role, call, skipped, endMs };
  });
  const others = nodes
    .filter(({ node }) => !calls.some((call) => call.node === node))
    .map(({ node, role, skipped }) => ({ node, role, call: undefined, skipped, endMs }));
  return [...called, ...others];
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

function replyText({ call, skipped }: Row): string {
  if (call === undefined) return skipped === undefined ? 'not asked' : `passed over: ${reasonText(skipped)}`;
  if (call.outcome === undefined) return 'not waited for';
  return [withSpaces(call.outcome), call.digest, call.isHint ? '(as a hint)' : undefined]
    .filter((word) => word !== undefined)
    .join(' ');
}

const reasonText = (code: string) => (code === 'missing' ? 'missing from the bus' : withSpaces(code));
const withSpaces = (code: string) => code.replaceAll('_', ' ');
const formatMs = (ms: number | undefined) => (ms === undefined ? '-' : ms.toFixed(2));

const COLUMNS: readonly Column<Row>[] = [
  { title: 'NODE', value: (row) => row.node },
  { title: 'ROLE', value: (row) => row.role },
  { title: 'ASKED', value: (row) => row.call?.asked ?? '-' },
  { title: 'MS', value: (row) => formatMs(row.call?.tookMs), align: 'right' },
  { title: 'WHEN', value: (row) => barOf(row).padEnd(BAR_WIDTH) },
  { title: 'ANSWER', value: replyText },
];
