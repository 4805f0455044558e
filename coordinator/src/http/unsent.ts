import { SMALL_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import type { ServerResponse, Socket } from '../node/builtins.ts';
import type { Admission } from '../core/admission/admission.ts';
import { BudgetShare } from '../core/admission/byte-budget.ts';
import { isStream, type Reply } from './reply.ts';

/**
 * Counts response bodies against a budget until the kernel has accepted them, which a slow client can delay.
 */
export class UnsentResponses {
  private readonly admission: Admission;
  private readonly bySocket = new WeakMap<Socket, Set<BudgetShare>>();

  constructor(admission: Admission) {
    this.admission = admission;
  }

  /** Returns whether a finished response must be dropped. */
  isOverBudget({ body }: Reply, outgoing: ServerResponse): boolean {
    return !this.admission.hasRoomForResponse && isCounted(body, outgoing);
  }

  /** Counts the reply against the budget until it is sent, and returns the reply to send. */
  hold(reply: Reply, outgoing: ServerResponse): Reply {
    const { socket } = outgoing.req;
    if (!isCounted(reply.body, outgoing) || socket.destroyed) return reply;
    // Encode now: a socket would keep both the string and its encoding until they are written.
    const body = typeof reply.body === 'string' ? Buffer.from(reply.body) : reply.body;
    const share = new BudgetShare(this.admission.responses);
    share.add(body.length);
    const shares = this.sharesOf(socket).add(share);
    outgoing.once('close', () => {
      share.release();
      shares.delete(share);
    });
    return { ...reply, body };
  }

  /**
   * Tracks shares by socket, because a queued pipelined response gets no `close` event when its connection
   * closes.
   */
  private sharesOf(socket: Socket): Set<BudgetShare> {
    const known = this.bySocket.get(socket);
    if (known !== undefined) return known;
    const shares = new Set<BudgetShare>();
    this.bySocket.set(socket, shares);
    socket.once('close', () => {
      for (const share of shares) share.release();
    });
    return shares;
  }
}

/**
 * Counts large bodies, and responses that wait behind another on their connection (these have no socket yet).
 * A stream is read only as fast as its client reads, and a response to HEAD sends no body.
 */
function isCounted(body: Reply['body'], outgoing: ServerResponse): body is string | Uint8Array {
  if (body === null || isStream(body) || outgoing.req.method === 'HEAD') return false;
  return body.length > SMALL_BYTES_MAX || outgoing.socket === null;
}
