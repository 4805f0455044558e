import { newTraceId } from '@circlet/otel/traces/span.ts';
import { VALUE_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import { NOBODY, type Principal } from '../auth/principal.ts';
import type { CapacityShare } from '../core/admission/capacity.ts';
import type { Tenant } from '../core/admission/tenant.ts';
import { type Exchange, pathOf } from './exchange.ts';
import type { BodyOptions, BodyReader, BodySource } from './parse/request-body.ts';
import { traceIdOf } from './parse/trace-id.ts';
import type { AnyRoute } from './routes.ts';
import type { Problem } from '../service/problems.ts';
import type { Demand } from '../telemetry/recent-load.ts';
import { noteIfLong } from '../telemetry/waits.ts';

/** An operation of a batch or transaction, and how it ended. A malformed one has no `op` or `bucket`. */
export interface ServedOperation {
  readonly op: string | undefined;
  readonly bucket: string | undefined;
  readonly problem: Problem | undefined;
}

/** A request that has its response, as traces, the list of failures, the load and the audit log see it. */
export interface Served {
  readonly request: HttpRequest;
  readonly route: AnyRoute | undefined;
  readonly status: number;
  readonly problem: Problem | undefined;
  /** 0 for a problem or a stream. */
  readonly responseBytes: number;
}

/** An HTTP request as the handlers see it, and what they and the middleware note about it. */
export class HttpRequest {
  readonly method: string;
  readonly exchange: Exchange;
  /** Undefined if the table has no route for the request. */
  readonly route: AnyRoute | undefined;
  /** The path with its escapes and dot segments untouched. */
  readonly path: string;
  /** The client's header, if it is valid. */
  readonly traceparent: string | undefined;
  /** Identifies the request in its response, the log and traces. */
  readonly traceId: string;
  /** The authenticated client. Until then, it has no rights. */
  principal: Principal = NOBODY;
  /** The time that the request spent waiting for a change, which is not latency. */
  waitedMs = 0;
  /** The client's name, even if it was refused. Undefined if its credentials are unknown. */
  caller: string | undefined;
  /** For the audit log: the validated change to the cluster or to a bucket's properties. */
  change: object | undefined;
  /** Set once a batch has run, or a transaction or snapshot has been parsed. */
  operations: readonly ServedOperation[] | undefined;
  /** Set if the path does not show what the request costs. It has keys, so logs and spans use `operations` instead. */
  demands: readonly Demand[] | undefined;
  /** The response is a listing that may lack keys. */
  isIncomplete = false;
  /** The response, or a part of it, comes from fewer owners than a majority. */
  isDegraded = false;
  /** Whether the response would be another for another `Origin`. */
  variesByOrigin = false;
  /** Ends the request's span, and returns whether the trace is kept. */
  endTrace: ((served: Served) => boolean) | undefined;
  /** Both are set by `end`. */
  served: Served | undefined;
  isTraced = false;
  private readonly bodyReader: BodyReader;
  private share: CapacityShare | undefined;
  private read: { readonly bytes: Uint8Array; readonly prefixBytes: number } | undefined;

  constructor(method: string, exchange: Exchange, route: AnyRoute | undefined, bodyReader: BodyReader) {
    this.method = method;
    this.exchange = exchange;
    this.route = route;
    this.bodyReader = bodyReader;
    this.path = pathOf(exchange.target);
    const traceparent = this.header('traceparent');
    const clientTraceId = traceIdOf(traceparent);
    this.traceparent = clientTraceId === undefined ? undefined : traceparent;
    this.traceId = clientTraceId ?? newTraceId();
  }

  /** Who holds the request's bytes. Until its body is parsed, a request for several keys names no bucket. */
  get tenant(): Tenant {
    const bucket = this.demands?.[0]?.bucket ?? this.path.split('/', 4)[3] ?? '';
    return { caller: this.caller ?? '', bucket };
  }

  /** The query string, without the question mark. */
  get query(): string {
    return this.exchange.target.slice(this.path.length + 1);
  }

  /** Returns a header by its lower-case name. Repeated headers are joined with ", ". */
  header(name: string): string | undefined {
    const value = this.exchange.headers[name];
    return typeof value === 'string' ? value : undefined;
  }

  /** In lower case. */
  get headerNames(): readonly string[] {
    return Object.keys(this.exchange.headers);
  }

  /** Returns the headers whose names start with the prefix, with the prefix removed. */
  headersWithPrefix(prefix: string): [name: string, value: string][] {
    const found: [string, string][] = [];
    const { headers } = this.exchange;
    for (const name in headers) {
      const value = headers[name];
      if (typeof value === 'string' && name.startsWith(prefix))
        found.push([name.slice(prefix.length), value]);
    }
    return found;
  }

  /** Reads the body, or throws Refused if it exceeds `bytesMax` or the budget. A handler may call it after a middleware. */
  async body(bytesMax: number, options: BodyOptions = {}): Promise<Uint8Array> {
    this.share ??= this.bodyReader.share(this.tenant);
    const earlier = this.read?.bytes.subarray(this.read.prefixBytes);
    const source: BodySource =
      earlier === undefined
        ? this.exchange
        : { headers: this.exchange.headers, readBody: (onChunk, onEnd) => onEnd(onChunk(earlier)) };
    const beganMs = this.endTrace && performance.now();
    try {
      const bytes = await this.bodyReader.read(source, bytesMax, this.share, options);
      this.read = { bytes, prefixBytes: options.prefix?.length ?? 0 };
      return bytes;
    } finally {
      if (beganMs !== undefined) noteIfLong('body', beganMs);
      // A middleware can read after `end`, which will not run again.
      if (this.served !== undefined) this.share.release();
    }
  }

  /** The size of the body. Of one that was not read, a client can claim any size, so that is limited. */
  get bodyBytes(): number {
    return this.read?.bytes.length ?? Math.min(Number(this.header('content-length') ?? 0), VALUE_BYTES_MAX);
  }

  get isDisconnected(): boolean {
    return this.exchange.isDisconnected;
  }

  /** Notes the response that is about to be built, and returns the body's bytes to the budget. */
  end({ status, problem, responseBytes }: Omit<Served, 'request' | 'route'>): Served {
    this.share?.release();
    this.served = { request: this, route: this.route, status, problem, responseBytes };
    const { endTrace } = this;
    // A response that cannot be built is followed by a problem.
    this.endTrace = undefined;
    this.isTraced ||= endTrace?.(this.served) === true;
    return this.served;
  }
}
