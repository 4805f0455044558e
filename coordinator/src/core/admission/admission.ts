import { SMALL_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import { InFlight } from '../rpc/in-flight.ts';
import { type BudgetShare, ByteBudget } from './byte-budget.ts';

export interface AdmissionLimits {
  /** `--requests-max`. Default: no limit. */
  readonly requestsMax?: number | undefined;
  /** `--bytes-max`, for values in operations and for unsent responses. Default: no limit. */
  readonly bytesMax?: number | undefined;
  /** For all large request bodies, each counted from its headers until its response. */
  readonly bodyBytesMax?: number | undefined;
}

/** Room for 128 values of the maximum size. A stalled upload holds its share for 15 s. */
const BODY_BYTES_MAX = 64 * 1024 * 1024;
/** Internal requests that bypass all limits. They are bounded because `/v1/buckets` can cause them. */
const INTERNAL_RESERVE = 8;
/** For this long after overload has cut a page short, only a few pages with values are filled at once. */
const OVERLOADED_MS = 5_000;
const PAGES_UNDER_OVERLOAD = 4;

/**
 * Decides what a coordinator takes on. Whatever it refuses gets 429. The HTTP server, the handlers and the
 * state machine share one, and each asks before it spends memory:
 *
 *    a body arrives               admitBody
 *    a batch starts               hasRoomForBatch
 *    a listing of values starts   admitValuePage
 *    a read or write starts       admit, hasRoomForWrite
 *    it has several keys          admitFurtherKeys
 *    its value is large           hasRoomForTransfer
 *    a batch or listing grows     hasRoomForValues
 *    a response is ready          hasRoomForResponse
 *
 * Small things need only `admit`, because the request limit bounds their memory. Large ones can thus never
 * crowd them out.
 */
export class Admission {
  /** Requests that the server has received but not started. */
  queued = 0;
  /** Admitted requests that await their response. */
  active = 0;
  /** The bytes of small writes in flight, including those that continue after the response. */
  smallBytes = 0;
  /** The same for large reads and writes, queued or running. */
  largeBytes = 0;
  readonly bodies: ByteBudget;
  /** Responses that are being built, or that clients have not received yet. */
  readonly responses: ByteBudget;
  private readonly requestsMax: number;
  private readonly bytesMax: number;
  private readonly admitted = new InFlight<{ readonly id: number; readonly isExempt: boolean }>();
  private exempt = 0;
  private furtherKeys = 0;
  private valuePages = 0;
  private cutShortMs = Number.NEGATIVE_INFINITY;

  constructor({ requestsMax = Infinity, bytesMax = Infinity, bodyBytesMax }: AdmissionLimits = {}) {
    this.requestsMax = requestsMax;
    this.bytesMax = bytesMax;
    this.bodies = new ByteBudget(bodyBytesMax ?? BODY_BYTES_MAX);
    this.responses = new ByteBudget(bytesMax);
  }

  get isFull(): boolean {
    return this.active + this.queued + this.furtherKeys >= this.requestsMax;
  }

  /**
   * Returns whether the request may run, and if so counts it until {@link release}. A request is counted once,
   * so a host may ask ahead of its state machine, and refuse without waiting for the machine's inbox.
   */
  admit(id: number, isForRegistry: boolean): boolean {
    if (this.admitted.get(id) !== undefined) return true;
    const isExempt = isForRegistry && this.exempt < INTERNAL_RESERVE;
    if (this.isFull && !isExempt) return false;
    this.admitted.set({ id, isExempt });
    this.active++;
    if (isExempt) this.exempt++;
    return true;
  }

  /** Does nothing if the request was refused or is already released. */
  release(id: number): void {
    const request = this.admitted.get(id);
    if (request === undefined) return;
    this.admitted.delete(id);
    this.active--;
    if (request.isExempt) this.exempt--;
  }

  /** A transaction counts as one request for each key. One alone fits whatever the limit, or it could never run. */
  admitFurtherKeys(count: number): boolean {
    const total = this.active + this.furtherKeys + count;
    if (this.furtherKeys > 0 && total > this.requestsMax) return false;
    this.furtherKeys += count;
    return true;
  }

  releaseFurtherKeys(count: number): void {
    this.furtherKeys -= count;
  }

  /** Whether the request uses the internal reserve, so that no limit applies to it. */
  isExempt(id: number): boolean {
    return this.exempt > 0 && this.admitted.get(id)?.isExempt === true;
  }

  /** Grows a body's share to `copies` times its bytes, or returns false. */
  admitBody(share: BudgetShare, bytes: number, copies: number): boolean {
    const more = copies * bytes - share.bytes;
    if (bytes <= SMALL_BYTES_MAX || more <= 0) return true;
    if (!share.hasRoom(more)) return false;
    share.add(more);
    return true;
  }

  /** A batch's own bookkeeping must fit into half of the budget. The rest is for admitted batches' values. */
  hasRoomForBatch(bytes: number): boolean {
    return bytes <= SMALL_BYTES_MAX || this.responses.hasRoom(bytes + this.bytesMax / 2);
  }

  /** Refuses early under overload: nodes load rows to list them, so a page refused later has cost megabytes. */
  admitValuePage(nowMs: number): boolean {
    if (nowMs - this.cutShortMs < OVERLOADED_MS && this.valuePages >= PAGES_UNDER_OVERLOAD) return false;
    this.valuePages++;
    return true;
  }

  releaseValuePage(): void {
    this.valuePages--;
  }

  onPageCutShort(nowMs: number): void {
    this.cutShortMs = nowMs;
  }

  hasRoomForWrite(bytes: number): boolean {
    return this.smallBytes + bytes <= this.bytesMax;
  }

  /** A read also needs room beside the unsent responses. Any transfer fits if nothing else is held. */
  hasRoomForTransfer(bytes: number, does: 'read' | 'write'): boolean {
    const held = this.smallBytes + this.largeBytes + (does === 'read' ? this.responses.bytes : 0);
    return held === 0 || held + bytes <= this.bytesMax;
  }

  /** Whether a response that has `bytes` of values so far may take more. */
  hasRoomForValues(share: BudgetShare, bytes: number): boolean {
    return bytes <= SMALL_BYTES_MAX || share.hasRoom(0);
  }

  /**
   * The last check has the highest threshold. It catches responses whose size is unknown until they are built,
   * such as key listings, and small ones that pile up in a pipeline.
   */
  get hasRoomForResponse(): boolean {
    return this.responses.bytes <= 1.5 * this.bytesMax;
  }

  /** Call when a failed state machine is replaced: its operations are gone, and release nothing. */
  forgetOperations(): void {
    this.smallBytes = this.largeBytes = this.furtherKeys = 0;
  }
}
