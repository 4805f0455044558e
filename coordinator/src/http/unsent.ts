import { SMALL_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import type { ServerResponse, Socket } from '../node/builtins.ts';
import { type ByteBudget, BudgetShare } from '../service/byte-budget.ts';
import type { Reply } from './reply.ts';

/** Counts response bodies against a budget until the kernel has taken them, which a client that reads slowly can put off. */
export class UnsentResponses {
  private readonly budget: ByteBudget;
  private readonly bySocket = new WeakMap<Socket, Set<BudgetShare>>();

  constructor(budget: ByteBudget) {
    this.budget = budget;
  }

  /**
   * Whether a response that is ready has to be dropped. Reads of values are refused before they begin, and at a lower mark; this
   * catches what has no size until it is made, such as a page of keys, and small responses that pile up in a pipeline.
   */
  isTooMuch({ body }: Reply, outgoing: ServerResponse): boolean {
    return this.budget.bytes > 1.5 * this.budget.bytesMax && isCounted(body, outgoing);
  }

  /** Returns the reply to send. */
  hold(reply: Reply, outgoing: ServerResponse): Reply {
    const { socket } = outgoing.req;
    if (!isCounted(reply.body, outgoing) || socket.destroyed) return reply;
    // A socket keeps both a string and its encoding until it is written.
    const body = typeof reply.body === 'string' ? Buffer.from(reply.body) : reply.body;
    const share = new BudgetShare(this.budget);
    share.add(body.length);
    const shares = this.sharesOf(socket).add(share);
    outgoing.once('close', () => {
      share.release();
      shares.delete(share);
    });
    return { ...reply, body };
  }

  /** A pipelined response that still waits for its turn has no event of its own when the connection is closed. */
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

/** A response has no socket while it waits behind another on its connection. */
function isCounted(body: Reply['body'], outgoing: ServerResponse): body is string | Uint8Array {
  return body !== null && (body.length > SMALL_BYTES_MAX || outgoing.socket === null);
}
