import type { Admission } from './core/admission/admission.ts';
import type { Waited } from './core/admission/waited.ts';
import { InFlight } from './core/rpc/in-flight.ts';
import { type TraceBuffer, waitRecord } from './core/rpc/trace-buffer.ts';
import type { Client } from './service/port.ts';
import type { RequestMetrics } from './telemetry/request-metrics.ts';

/** How often the clients are checked while requests wait. */
const CHECK_MS = 50;

/**
 * The host's side of the waits in the dispatcher. It records them, and notices the clients that have gone, so that others
 * get their places. It polls as requests come and go, because a listener on each connection would slow the requests that
 * never wait.
 */
export class WaitingClients {
  private readonly admission: Admission;
  private readonly metrics: RequestMetrics;
  private readonly onGone: (request: number) => void;
  private readonly clients = new InFlight<{ readonly id: number; readonly client: Client }>();
  private readonly traceBuffers = new Map<number, TraceBuffer>();
  private checkedMs = 0;

  constructor(admission: Admission, metrics: RequestMetrics, onGone: (request: number) => void) {
    this.admission = admission;
    this.metrics = metrics;
    this.onGone = onGone;
  }

  add(request: number, client: Client | undefined, traceBuffer: TraceBuffer | undefined): void {
    if (client !== undefined) this.clients.set({ id: request, client });
    if (traceBuffer !== undefined) this.traceBuffers.set(request, traceBuffer);
    this.check();
  }

  onWaited(request: number, { cause, sinceMs, ms }: Waited): void {
    if (cause === 'nodes' || cause === 'key') this.metrics.recordWait(cause, ms / 1_000);
    this.traceBuffers.get(request)?.add(waitRecord(cause, sinceMs, sinceMs + ms));
  }

  forget(request: number): void {
    this.clients.delete(request);
    this.traceBuffers.delete(request);
    this.check();
  }

  private check(): void {
    if (this.admission.waiting === 0) return;
    const nowMs = performance.now();
    if (nowMs - this.checkedMs < CHECK_MS) return;
    this.checkedMs = nowMs;
    // A request may be between two waits, so its client is reported at each check.
    for (const { id, client } of this.clients.values()) if (client.isDisconnected) this.onGone(id);
  }
}
