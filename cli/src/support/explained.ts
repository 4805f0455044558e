import { CircletError, type Explanation as Wire, type RawClient } from '@circlet/client/index.ts';

/**
 * The result of a get or put, with its replica calls. `explain -o json` and `CircletClient.explain` return
 * exactly these fields.
 */
export interface Explained {
  readonly status: number;
  /** The problem code, if the request failed. */
  readonly code: string | undefined;
  readonly explanation: Explanation;
}

export interface Explanation {
  readonly traceId: string;
  readonly operations: readonly ExplainedOperation[];
}

export interface ExplainedOperation {
  readonly does: string;
  readonly epoch: number;
  readonly vnode: number;
  readonly replicas: number;
  readonly need: number;
  readonly nodes: readonly {
    readonly node: string;
    readonly role: string;
    readonly skipped: string | undefined;
    /** The node's zone, if the coordinator is in another. */
    readonly otherZone?: string;
  }[];
  readonly calls: readonly ExplainedCall[];
  /** Present when the response had no room for all calls. */
  readonly callsOmitted?: number;
  readonly repairs: readonly string[];
}

export interface ExplainedCall {
  readonly node: string;
  readonly asked: string;
  readonly isHint: boolean;
  readonly afterMs: number;
  readonly tookMs: number | undefined;
  readonly outcome: string | undefined;
  readonly digest: string | undefined;
}

/** Gets the key, or puts the value if there is one. A problem is thrown only if it comes without an explanation. */
export async function explainRequest(
  raw: RawClient,
  bucket: string,
  key: string,
  value: Uint8Array | string | undefined,
  context: string | undefined,
  atomic?: boolean,
): Promise<Explained> {
  const options = { context, atomic, explain: true };
  try {
    if (value !== undefined)
      return explained(204, undefined, await raw.put(bucket, key, value, options), 'unknown');
    const read = await raw.get(bucket, key, options);
    const count = read.siblings.length + read.omitted;
    return count === 0
      ? explained(404, 'not_found', read)
      : explained(count === 1 ? 200 : 300, undefined, read);
  } catch (error) {
    if (!(error instanceof CircletError) || error.status === undefined || error.explanation === undefined)
      throw error;
    return explained(error.status, error.code, error);
  }
}

function explained(
  status: number,
  code: string | undefined,
  { explanation }: { readonly explanation?: Wire | undefined },
  outcome?: 'unknown',
): Explained {
  if (explanation === undefined)
    throw new CircletError(`${status} without a Circlet-Explain`, { code: 'unexpected_response', outcome });
  return { status, code, explanation: explanationOf(explanation) };
}

export function explanationOf(explanation: Wire): Explanation {
  const operations = explanation.operations.map(
    ({ does, epoch, vnode, replicas, need, nodes, calls, callsOmitted, repairs }) => ({
      does,
      epoch,
      vnode,
      replicas,
      need,
      nodes: nodes.map(({ node, role, skipped, otherZone }) => ({
        node,
        role,
        skipped,
        ...(otherZone && { otherZone }),
      })),
      calls: calls.map((call) => ({
        node: call.node,
        asked: call.asked,
        isHint: call.hint === true,
        afterMs: call.afterMs,
        tookMs: call.tookMs,
        outcome: call.outcome,
        digest: call.digest,
      })),
      ...(callsOmitted !== undefined && { callsOmitted }),
      repairs,
    }),
  );
  return { traceId: explanation.traceId, operations };
}
