import { CircletError, type Explanation } from '@circlet/client/index.ts';
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { useSession } from '../shell/session.ts';
import { formatDuration, plural } from '../ui/format.ts';
import { useAction } from '../ui/load.ts';
import { Card, NodeName, Notice, Table } from '../ui/parts.tsx';
import { Failure } from '../ui/states.tsx';
import { TraceLink } from '../ui/trace-link.tsx';
import type { KeyName } from './address.ts';

type Operation = Explanation['operations'][number];
type Call = Operation['calls'][number];

const ROLES: Readonly<Record<string, string>> = { second: 'transition replica' };

const ANSWERS: Readonly<Record<string, string>> = {
  state: 'sent its copy',
  digest: 'sent a digest',
  absent: 'does not have the key',
  stranger: 'holds no hint of the key',
  suspect: 'has a row that may lack writes',
};

const SKIPS: Readonly<Record<string, string>> = {
  missing: 'not on the bus',
  silent: 'silent',
  not_ready: 'not ready',
  read_only: 'read-only',
};

interface ReplicasProps {
  readonly name: KeyName;
  /** That of the read which the page shows. A second read would hide what the first one repaired. */
  readonly explanation: Explanation;
}

/** What each replica answered to a read. */
export function Replicas({ name: { bucket, key, atomic }, explanation }: ReplicasProps): VNode {
  const { circlet } = useSession();
  const [ofAll, setOfAll] = useState<Explanation>();
  const asking = useAction();
  const askAll = async (): Promise<void> => {
    try {
      setOfAll((await circlet.raw.get(bucket, key, { r: 'all', explain: true })).explanation);
    } catch (error) {
      if (error instanceof CircletError) setOfAll(error.explanation);
      throw error;
    }
  };
  const { operations, traceId } = ofAll ?? explanation;
  return (
    <Card
      title="Replicas"
      hint={
        atomic
          ? 'A read of an atomic key needs a majority of its owners, and never uses a fallback.'
          : 'The coordinator answers as soon as a quorum has replied. Replicas with equal digests have seen the same writes.'
      }
      actions={
        !atomic && (
          <button type="button" class="small" onClick={() => asking.run(askAll)}>
            Wait for every owner
          </button>
        )
      }
    >
      {asking.error && <Failure title="Not every owner answered." error={asking.error} />}
      {operations.map((operation, at) => (
        <Calls key={at} operation={operation} />
      ))}
      <p class="muted">
        Trace <TraceLink id={traceId} />
      </p>
    </Card>
  );
}

function Calls({ operation }: { readonly operation: Operation }): VNode {
  const { does, need, replicas, vnode, nodes, calls, callsOmitted, repairs } = operation;
  const digests = new Set(
    calls.flatMap(({ digest, outcome }) => digest ?? (outcome === 'absent' ? outcome : [])),
  );
  // The coordinator can call a node twice: for its digest, and then for its copy.
  const rows = nodes.map((node) => {
    const own = calls.filter((call) => call.node === node.node);
    return { ...node, call: own.findLast(({ outcome }) => outcome !== undefined) ?? own.at(-1) };
  });
  return (
    <>
      <p>
        The quorum of this {does} is {need} of the {plural(replicas, 'replica')} of vnode {vnode}.
        {callsOmitted !== undefined && ` ${plural(callsOmitted, 'call')} did not fit the response.`}
      </p>
      {digests.size > 1 && (
        <Notice tone="warn" title="The replicas differed.">
          {repairs.length > 0 && `The coordinator sent a read repair to ${repairs.join(', ')}.`}
        </Notice>
      )}
      <Table label="Answers of the replicas">
        <thead>
          <tr>
            <th>Node</th>
            <th>Role</th>
            <th>Answer</th>
            <th>Digest</th>
            <th class="num">Time</th>
          </tr>
        </thead>
        <tbody class="unbroken">
          {rows.map(({ node, role, skipped, call }) => (
            <tr key={node}>
              <th scope="row">
                <NodeName name={node} />
              </th>
              <td>{ROLES[role] ?? role}</td>
              <td class={call?.outcome === undefined ? 'muted' : undefined}>{answerOf(call, skipped)}</td>
              <td class="mono">{call?.digest}</td>
              <td class="num">{formatDuration(call?.tookMs)}</td>
            </tr>
          ))}
        </tbody>
      </Table>
    </>
  );
}

function answerOf(call: Call | undefined, skipped: string | undefined): string {
  if (call === undefined)
    return skipped === undefined ? 'not asked' : `skipped: ${SKIPS[skipped] ?? skipped}`;
  if (call.outcome === undefined) return 'not waited for';
  return ANSWERS[call.outcome] ?? call.outcome.replaceAll('_', ' ');
}
