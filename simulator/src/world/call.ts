import type { Submission } from '@circlet/coordinator/service/port.ts';
import type { CoordinatorResponse } from '@circlet/coordinator/core/responses.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';

/** A client request to a simulated coordinator, and its response once there is one. */
export class ClientCall {
  readonly coordinator: string;
  readonly request: Submission;
  readonly sentMs: number;
  response: CoordinatorResponse | undefined;
  respondedMs: number | undefined;
  /**
   * The coordinator's ring at the time of the response. Saved because the coordinator may crash right
   * afterwards.
   */
  ring: Ring | undefined;
  private readonly onResponse: (call: ClientCall) => void;

  constructor(
    coordinator: string,
    request: Submission,
    sentMs: number,
    onResponse: (call: ClientCall) => void = () => undefined,
  ) {
    this.onResponse = onResponse;
    this.coordinator = coordinator;
    this.request = request;
    this.sentMs = sentMs;
  }

  end(response: CoordinatorResponse, atMs: number, ring: Ring | undefined): void {
    this.ring = ring;
    this.response = response;
    this.respondedMs = atMs;
    this.onResponse(this);
  }

  get isDone(): boolean {
    return this.response !== undefined;
  }

  /** The latency that the client saw; infinite until there is a response. */
  get tookMs(): number {
    return (this.respondedMs ?? Number.POSITIVE_INFINITY) - this.sentMs;
  }
}
