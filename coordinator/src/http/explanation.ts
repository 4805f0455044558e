import * as z from 'zod';
import type { Account, Call, Candidate } from '../core/account.ts';

/**
 * How an answer came about: `?explain=1` on a call of one object puts it into the header `Circlet-Explain`, and a request that fails for
 * want of replicas always has it in its problem. It names nodes and digests, never a key or a value.
 */
const callSchema = z.object({
  node: z.string(),
  asked: z
    .enum(['lead', 'merge', 'digest', 'state'])
    .describe('`lead` gives a write its place, `merge` copies it; `state` and `digest` read.'),
  hint: z.literal(true).optional().describe('The node keeps the write for an owner that could not take it.'),
  afterMs: z.number().describe('From the beginning of the read or write.'),
  tookMs: z.number().optional().describe('Absent: there was no answer before this one was given.'),
  outcome: z.string().optional().describe('What it answered, in a word, or why it did not.'),
  digest: z.string().optional().describe('Of what the node has of the key: equal for equal histories.'),
});

const operationSchema = z.object({
  does: z.enum(['read', 'write']),
  epoch: z.int().describe('Of the topology.'),
  vnode: z.int(),
  replicas: z.int().describe('N.'),
  need: z.int().describe('R or W.'),
  needOwners: z.int().describe('PR or PW.'),
  sloppy: z.boolean(),
  nodes: z
    .array(
      z.object({
        node: z.string(),
        role: z.enum(['owner', 'second', 'fallback']),
        skipped: z.enum(['missing', 'silent', 'not_ready', 'read_only']).optional(),
      }),
    )
    .describe('The preference list, as far as it mattered.'),
  calls: z.array(callSchema).describe('In the order in which they were made.'),
  callsOmitted: z.int().optional(),
  repairs: z.array(z.string()).describe('Owners that are sent what they lack.'),
});

export const explanationSchema = z
  .object({ traceId: z.string(), operations: z.array(operationSchema) })
  .meta({ id: 'Explanation', description: 'How an answer came about.' });

export type Explanation = z.infer<typeof explanationSchema>;
type Operation = z.infer<typeof operationSchema>;

export const EXPLAIN_HEADER = 'Circlet-Explain';

export function explanationOf(traceId: string, accounts: readonly Account[]): Explanation {
  const callsMax = Math.floor(CALLS_MAX / Math.max(3, accounts.length));
  return { traceId, operations: accounts.map((account) => operationOf(account, callsMax)) };
}

/** All of them fit a header of the 16 KiB that clients take at most: a request has up to five operations, and each some ten nodes. */
const CALLS_MAX = 48;
const FALLBACKS_SHOWN = 3;

function operationOf(account: Account, callsMax: number): Operation {
  const { does, epoch, vnode, replicas, quorum, nodes, calls, repairs } = account;
  const isRead = does === 'read';
  const asked = new Set(calls.map(({ node }) => node));
  const fallbacks = nodes.filter(({ role }) => role === 'fallback');
  const isShown = (node: Candidate) =>
    node.role !== 'fallback' || asked.has(node.node) || fallbacks.indexOf(node) < FALLBACKS_SHOWN;
  const omitted = calls.length - callsMax;
  return {
    does,
    epoch,
    vnode,
    replicas,
    need: isRead ? quorum.r : quorum.w,
    needOwners: isRead ? quorum.pr : quorum.pw,
    sloppy: quorum.sloppy,
    nodes: nodes.filter(isShown).map(({ node, role, skipped }) => ({ node, role, ...given({ skipped }) })),
    calls: calls.slice(0, callsMax).map(callOf),
    ...(omitted > 0 ? { callsOmitted: omitted } : {}),
    repairs: [...repairs],
  };
}

function callOf({ node, asked, isHint, afterMs, tookMs, outcome, digest }: Call): Operation['calls'][number] {
  return {
    node,
    asked,
    ...(isHint ? { hint: true as const } : {}),
    afterMs: rounded(afterMs),
    ...given({ tookMs: tookMs && rounded(tookMs), outcome, digest }),
  };
}

/** To a hundredth of a millisecond. */
const rounded = (ms: number) => Math.round(ms * 100) / 100;

type Given<T> = { [K in keyof T]?: Exclude<T[K], undefined> };

/** Without what is undefined. */
function given<T extends object>(fields: T): Given<T> {
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined)) as Given<T>;
}
