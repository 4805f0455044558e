import type { ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { SMALL_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import type { Admission } from '../core/admission/admission.ts';
import { CapacityShare } from '../core/admission/capacity.ts';
import type { Tenant } from '../core/admission/tenant.ts';
import { isStream, type Reply } from '../http/reply.ts';

/** A response that is still unsent after this long may have to make room for others. */
const STALLED_MS = 2_000;
/** The part of the budget that stalled responses may keep. A large batch needs more than half to be free. */
const STALLED_SHARE = 1 / 4;

/**
 * Counts response bodies against a budget until the kernel has accepted them, which a slow client can delay.
 */
export class UnsentResponses {
  private readonly admission: Admission;
  /** Oldest first. */
  private readonly held = new Map<CapacityShare, { readonly socket: Socket; readonly sinceMs: number }>();

  constructor(admission: Admission) {
    this.admission = admission;
  }

  /** Returns whether a finished response must be dropped, even after stalled clients have made room. */
  isOverBudget(body: Reply['body'], request: { readonly tenant: Tenant }, outgoing: ServerResponse): boolean {
    if (!isCounted(body, outgoing) || this.admission.hasRoomForResponse(request.tenant)) return false;
    this.makeRoom();
    return !this.admission.hasRoomForResponse(request.tenant);
  }

  /** Counts a body against the budget until it is sent, and returns the body to send. */
  hold(given: Reply['body'], request: { readonly tenant: Tenant }, outgoing: ServerResponse): Reply['body'] {
    const { socket } = outgoing.req;
    if (!isCounted(given, outgoing) || socket.destroyed) return given;
    // Encode now: a socket would keep both the string and its encoding until they are written.
    const body = typeof given === 'string' ? Buffer.from(given) : given;
    const share = new CapacityShare(this.admission.responses, request.tenant);
    share.add(body.length);
    this.held.set(share, { socket, sinceMs: performance.now() });
    outgoing.once('close', () => this.release(share));
    return body;
  }

  /**
   * Disconnects stalled clients for a request that was refused, and returns whether there were any. The oldest
   * responses stay, because otherwise a crowd of slow clients would cut each other off and none would finish.
   */
  makeRoom(): boolean {
    const { responses, isFull } = this.admission;
    const before = responses.used;
    let spareBytes = STALLED_SHARE * responses.max;
    if (isFull || before <= spareBytes) return false;
    const stalledSinceMs = performance.now() - STALLED_MS;
    for (const [share, { socket, sinceMs }] of this.held) {
      if (sinceMs > stalledSinceMs) break;
      if (share.bytes <= spareBytes) spareBytes -= share.bytes;
      else {
        this.release(share);
        socket.destroy();
      }
    }
    return responses.used < before;
  }

  private release(share: CapacityShare): void {
    share.release();
    this.held.delete(share);
  }
}

/** Counts large bodies. A stream is read only as fast as its client reads, and a response to HEAD sends no body. */
function isCounted(body: Reply['body'], outgoing: ServerResponse): body is string | Uint8Array {
  if (body === null || isStream(body) || outgoing.req.method === 'HEAD') return false;
  return body.length > SMALL_BYTES_MAX;
}
