import { toUtf8 } from '../bytes.ts';
import { CircletError } from '../errors.ts';
import { onAbort } from '../transport/abort.ts';
import type { Attempt } from '../transport/attempts.ts';
import {
  type Transport,
  TransportError,
  type TransportRequest,
  type TransportResponse,
} from '../transport/transport.ts';
import type { Operation } from './operation.ts';
import { type ALONE, type Split, split } from './split.ts';

/** The first attempt at a call, which waits for its batch. */
export interface Member {
  readonly attempt: Attempt;
  readonly request: TransportRequest;
  readonly operation: Operation;
  readonly bulk: number | undefined;
  readonly resolve: (response: TransportResponse | typeof ALONE) => void;
  readonly reject: (error: unknown) => void;
}

/**
 * A batch takes a place in the pool for so many calls. With one place for a whole batch, a burst of one client would
 * exceed the operations that a coordinator admits. With one for each call, a slow key could hold them all.
 */
const CALLS_PER_PLACE = 8;

/**
 * Sends members with the same coordinator, query, token and trace context in one request, and settles each. Returns the
 * reason if the URL takes no such batches.
 */
export async function sendBatch(
  transport: Transport,
  members: readonly [Member, ...Member[]],
): Promise<string | undefined> {
  const [{ attempt, request, operation }] = members;
  const controller = new AbortController();
  const wanted = new Set(members);
  for (const member of members) {
    onAbort(member.request.signal, () => {
      member.reject(new TransportError('aborted', member.attempt.isSent));
      wanted.delete(member);
      if (wanted.size === 0) controller.abort();
    });
  }
  let sent: readonly Member[] = [];
  const exchange = (): Promise<TransportResponse> => {
    // A call that has ended during the wait has reported that nothing was written.
    sent = [...wanted];
    for (const member of sent) member.attempt.onSend();
    const { authorization, traceparent } = request.headers;
    return transport.send({
      ...request,
      method: 'POST',
      path: `/v1/batch${operation.query}`,
      headers: {
        'content-type': 'application/json',
        ...(authorization !== undefined && { authorization }),
        ...(traceparent !== undefined && { traceparent }),
      },
      body: toUtf8(`{"operations":[${sent.map((member) => member.operation.json()).join(',')}]}`),
      signal: controller.signal,
    });
  };
  let outcome: Split;
  try {
    const places = Math.ceil(members.length / CALLS_PER_PLACE);
    const response = await attempt.coordinator.pool.run(
      controller.signal,
      request.timeoutMs,
      exchange,
      places,
    );
    outcome = split(
      response,
      sent.map((member) => member.operation),
    );
  } catch (error) {
    // Each call records its own outcome on a CircletError, which a custom transport may throw.
    for (const { reject } of wanted)
      reject(error instanceof CircletError ? new CircletError(error.message, error) : error);
    return undefined;
  }
  for (const [at, part] of outcome.parts.entries()) {
    const member = sent[at] as Member;
    if (!wanted.has(member)) continue;
    if (part instanceof CircletError) member.reject(part);
    else member.resolve(part);
  }
  return outcome.refusal;
}
