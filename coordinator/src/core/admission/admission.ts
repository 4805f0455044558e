import { assert } from '@circlet/shared/assert.ts';
import { SMALL_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import { InFlight } from '../rpc/in-flight.ts';
import { Capacity, type CapacityShare } from './capacity.ts';
import type { Tenant } from './tenant.ts';

export interface AdmissionLimits {
  /** `--requests-max`. Default: no limit. */
  readonly requestsMax?: number | undefined;
  /** `--bytes-max`, for values in operations and for unsent responses. Default: no limit. */
  readonly bytesMax?: number | undefined;
  /** For all large request bodies, each counted from its headers until its response. */
  readonly bodyBytesMax?: number | undefined;
}

/** What a request asks admission for. */
export interface TicketRequest {
  readonly tenant: Tenant;
  /** One for each key. */
  readonly places: number;
  readonly isForRegistry: boolean;
}

/** An admitted request. */
export interface Ticket {
  readonly id: number;
  readonly tenant: Tenant;
  places: number;
  /** No limit applies to it, and it never waits. */
  readonly isExempt: boolean;
  /** Gives back what it has got while it was admitted, such as its turn at a key. */
  readonly onRelease: (() => void)[];
}

/** Room for 128 values of the maximum size. A stalled upload holds its share for 15 s. */
const BODY_BYTES_MAX = 64 * 1024 * 1024;
/** Requests for the bucket registry that bypass all limits. They are bounded because `/v1/buckets` can cause them. */
const EXEMPT_MAX = 8;

/**
 * Decides what a coordinator takes on (rule 58). Whatever it refuses gets 429. The HTTP server, the handlers and the state
 * machine share one, and each asks before it spends memory:
 *
 *    a body arrives               admitBody
 *    a batch starts               hasRoomForBatch
 *    a request starts             admit, hasRoomForWrite
 *    its value is large           hasRoomForLargeValue
 *    a batch or listing grows     hasRoomForValues
 *    a response is ready          hasRoomForResponse
 *
 * Each limit is a {@link Capacity}, which refuses those that hold much. Small things need only `admit`, because the places
 * bound their memory. The `Dispatcher` decides when an admitted request goes to the nodes.
 */
export class Admission {
  /** Requests that the server has received but not started. */
  queued = 0;
  /** The places of the admitted requests that wait in the dispatcher. */
  waiting = 0;
  /** The bytes of small writes in flight, including those that continue after the response. */
  readonly smallWrites: Capacity;
  /** The admitted requests, whether they wait or run. */
  readonly places: Capacity;
  /** The bytes of large reads and writes, queued or running. */
  readonly largeValues: Capacity;
  readonly bodies: Capacity;
  /** Responses that are being built, or that clients have not received yet. */
  readonly responses: Capacity;
  private readonly tickets = new InFlight<Ticket>();
  private exempt = 0;

  constructor({ requestsMax = Infinity, bytesMax = Infinity, bodyBytesMax }: AdmissionLimits = {}) {
    this.places = new Capacity(requestsMax);
    this.smallWrites = new Capacity(bytesMax);
    this.largeValues = new Capacity(bytesMax);
    this.bodies = new Capacity(bodyBytesMax ?? BODY_BYTES_MAX);
    this.responses = new Capacity(bytesMax);
  }

  get isFull(): boolean {
    return this.places.used + this.queued >= this.places.max;
  }

  /**
   * Counts a request until {@link release}, or returns undefined if it is refused. A request is counted once, so a host may
   * ask ahead of its state machine, and refuse without waiting for the machine's inbox.
   *
   * Requests that wait are no reason to refuse this one. If it exceeds the limit, the dispatcher refuses one of whoever
   * holds most.
   */
  admit(id: number, { tenant, places, isForRegistry }: TicketRequest): Ticket | undefined {
    const known = this.tickets.get(id);
    if (known !== undefined) return known;
    const isExempt = isForRegistry && this.exempt < EXEMPT_MAX;
    if (!isExempt && !this.places.fits(tenant, places, this.places.used - this.waiting + this.queued))
      return undefined;
    const ticket = { id, tenant, places, isExempt, onRelease: [] };
    this.tickets.set(ticket);
    this.places.add(tenant, places);
    if (isExempt) this.exempt++;
    return ticket;
  }

  ticketOf(id: number): Ticket | undefined {
    return this.tickets.get(id);
  }

  /** Does nothing if the request was refused or is already released. */
  release(id: number): void {
    const ticket = this.tickets.get(id);
    if (ticket === undefined) return;
    this.tickets.delete(id);
    this.releasePlaces(ticket);
    if (ticket.isExempt) this.exempt--;
    for (const giveBack of ticket.onRelease) giveBack();
  }

  /** For a running request that another limit counts from now on. */
  releasePlaces(ticket: Ticket): void {
    this.places.add(ticket.tenant, -ticket.places);
    ticket.places = 0;
  }

  /** Grows a body's share to `copies` times its bytes, or returns false. */
  admitBody(share: CapacityShare, bytes: number, copies: number): boolean {
    const more = copies * bytes - share.bytes;
    if (bytes <= SMALL_BYTES_MAX || more <= 0) return true;
    if (!share.hasRoom(more)) return false;
    share.add(more);
    return true;
  }

  /** A batch's own bookkeeping must fit into half of the capacity. The rest is for admitted batches' values. */
  hasRoomForBatch(tenant: Tenant, bytes: number): boolean {
    const { responses } = this;
    return bytes <= SMALL_BYTES_MAX || responses.fits(tenant, bytes, responses.used, responses.max / 2);
  }

  hasRoomForWrite(tenant: Tenant, bytes: number): boolean {
    return this.smallWrites.fits(tenant, bytes);
  }

  /** A read also needs room beside the unsent responses, and they count as held by its tenant. */
  hasRoomForLargeValue(tenant: Tenant, bytes: number, does: 'read' | 'write'): boolean {
    const { largeValues, responses } = this;
    const used = this.smallWrites.used + largeValues.used;
    if (does === 'write') return largeValues.fits(tenant, bytes, used);
    return [largeValues, responses].every((capacity) => capacity.fits(tenant, bytes, used + responses.used));
  }

  /** Whether a response that has `bytes` of values so far may take more. */
  hasRoomForValues(share: CapacityShare, bytes: number): boolean {
    return bytes <= SMALL_BYTES_MAX || share.hasRoom(0);
  }

  /**
   * The last check has the highest threshold. It catches responses whose size is unknown until they are built,
   * such as key listings.
   */
  hasRoomForResponse(tenant: Tenant): boolean {
    const { responses } = this;
    return responses.fits(tenant, 0, responses.used, 1.5 * responses.max);
  }

  get isIdle(): boolean {
    return this.tickets.values().length === 0;
  }

  assertSums(): void {
    const tickets = this.tickets.values();
    assert(this.places.used === placesOf(tickets), 'the places in use are those of the tickets');
    assert(
      this.exempt === tickets.filter(({ isExempt }) => isExempt).length,
      'each exemption has its ticket',
    );
  }

  /** Call when a failed state machine is replaced: its requests and operations are gone, and release nothing. */
  forgetOperations(): void {
    this.waiting = this.exempt = 0;
    this.tickets.clear();
    this.places.clear();
    this.smallWrites.clear();
    this.largeValues.clear();
  }
}

export function placesOf(tickets: readonly Ticket[]): number {
  return tickets.reduce((sum, { places }) => sum + places, 0);
}
