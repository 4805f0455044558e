import { SMALL_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import type { IncomingMessage } from '../../node/builtins.ts';
import { ByteBudget, BudgetShare } from '../../service/byte-budget.ts';
import { ByteAccumulator } from './byte-accumulator.ts';
import { Refused } from '../../service/problems.ts';

/**
 * Requests whose client waits to be told to send the body (`Expect: 100-continue`), with the way to tell it. It is told
 * once the head has passed every check, so a refused value is never sent at all.
 */
export const invitations = new WeakMap<IncomingMessage, () => void>();

/**
 * Receives request bodies: each up to its own limit, all large ones together up to another. Past either, what has arrived is let
 * go and what still arrives is thrown away unread, so the connection stays usable and the memory free.
 */
export class BodyReader {
  private readonly budget: ByteBudget;
  /** When all bodies that were refused so far may have come back. */
  private returnedMs = 0;

  constructor(bytesMax: number) {
    this.budget = new ByteBudget(bytesMax);
  }

  /** For one request, which releases it when it is answered: it holds its body until then. */
  share(): BudgetShare {
    return new BudgetShare(this.budget);
  }

  /** A body of known length is admitted whole or refused unread: many that arrive side by side would else all stop halfway. */
  fromSocket(
    incoming: IncomingMessage,
    bytesMax: number,
    share: BudgetShare,
    copies: number,
  ): Promise<Uint8Array> {
    const announced = Number(incoming.headers['content-length'] ?? 0);
    if (announced > bytesMax) return Promise.reject(tooLarge(bytesMax));
    // It was closed while the request waited, and would never say so again.
    if (incoming.destroyed) return Promise.reject(gone());
    const reserve = (bytes: number): boolean => {
      const more = copies * bytes - share.bytes;
      if (bytes <= SMALL_BYTES_MAX || more <= 0) return true;
      if (!share.hasRoom(more)) return false;
      share.add(more);
      return true;
    };
    if (!reserve(announced)) return Promise.reject(this.overloaded(announced));
    invitations.get(incoming)?.();
    return new Promise((resolve, reject) => {
      let gathered: ByteAccumulator | undefined = new ByteAccumulator(announced);
      const settle = (refused: (() => Refused) | undefined) => {
        // Every message closes in the end, and an Error costs more than all the rest: made only where one is due.
        if (gathered === undefined) return;
        if (refused === undefined) resolve(gathered.whole());
        else reject(refused());
        gathered = undefined;
      };
      incoming.on('data', (piece: Buffer) => {
        if (gathered === undefined) return;
        gathered.add(piece);
        if (gathered.length > bytesMax) settle(() => tooLarge(bytesMax));
        else if (!reserve(gathered.length)) settle(() => this.overloaded(bytesMax));
      });
      incoming.on('end', () => settle(undefined));
      incoming.on('error', () => settle(gone));
      incoming.on('close', () => settle(gone));
    });
  }

  /**
   * A refused body still has to be read off its connection. Retry-After spreads the retries, or a thousand clients would send
   * half a gigabyte a second only to be refused, and leave no time for the writes that were admitted.
   */
  private overloaded(bytes: number): Refused {
    const nowMs = performance.now();
    const waitMs = Math.max(0, this.returnedMs - nowMs) + bytes / RETRIED_BYTES_PER_MS;
    const retryAfterMs = Math.min(RETRY_AFTER_MS_MAX, waitMs);
    this.returnedMs = nowMs + retryAfterMs;
    return new Refused({
      code: 'overloaded',
      detail:
        'Too many bodies are being received; nothing was written. Ask again after the time in Retry-After.',
      outcome: 'none',
      retryAfterMs,
    });
  }

  async fromStream(stream: ReadableStream<Uint8Array> | null, bytesMax: number): Promise<Uint8Array> {
    const gathered = new ByteAccumulator();
    const reader = stream?.getReader();
    for (let part = await reader?.read(); part?.value !== undefined; part = await reader?.read()) {
      gathered.add(part.value);
      if (gathered.length > bytesMax) {
        await reader?.cancel();
        throw tooLarge(bytesMax);
      }
    }
    return gathered.whole();
  }
}

function tooLarge(bytesMax: number): Refused {
  return new Refused({
    code: 'value_too_large',
    detail: `The body is larger than ${bytesMax} bytes. GET /v1/cluster tells the limits.`,
  });
}

const RETRIED_BYTES_PER_MS = (16 * 1024 * 1024) / 1_000;
const RETRY_AFTER_MS_MAX = 10_000;

/** Nobody will read it; it ends the handler. */
function gone(): Refused {
  return new Refused({
    code: 'bad_request',
    reason: 'aborted',
    detail: 'The connection was closed before the body was whole.',
  });
}
