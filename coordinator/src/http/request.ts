import { VALUE_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import { ANONYMOUS, type Principal } from '../auth/principal.ts';
import type { CapacityShare } from '../core/admission/capacity.ts';
import type { Tenant } from '../core/admission/tenant.ts';
import type { IncomingMessage, ServerResponse } from '../node/builtins.ts';
import type { BodyOptions, BodyReader } from './parse/request-body.ts';
import type { Problem } from '../service/problems.ts';
import type { Demand } from '../telemetry/recent-load.ts';

/** An operation of a batch or transaction, and how it ended. A malformed one has no `op` or `bucket`. */
export interface ServedOperation {
  readonly op: string | undefined;
  readonly bucket: string | undefined;
  readonly problem: Problem | undefined;
}

/**
 * An HTTP request as the handlers see it. It reads directly from Node's message, so the path is exactly what
 * the client sent, and no URL or Headers object is built.
 */
export class HttpRequest {
  /** Identifies the request in its response, the log and traces. `mount` sets it before the handler runs. */
  traceId = '';
  /** The authenticated client. `mount` sets it before the handler runs. */
  principal: Principal = ANONYMOUS;
  /** The time that the request spent waiting for a change, which is not latency. */
  waitedMs = 0;
  /** The client's name, even if it was refused. Undefined if its credentials are unknown. */
  caller: string | undefined = ANONYMOUS.name;
  /** For the audit log: the validated change to the cluster or to a bucket's properties. */
  change: object | undefined;
  /** Set once a batch has run, or a transaction or snapshot has been parsed. */
  operations: readonly ServedOperation[] | undefined;
  /** Set if the path does not show what the request costs. It has keys, so logs and spans use `operations` instead. */
  demands: readonly Demand[] | undefined;
  /** The response is a listing that may lack keys. */
  isIncomplete = false;
  /** The path with its escapes and dot segments untouched. */
  readonly path: string;
  private readonly incoming: IncomingMessage;
  private readonly outgoing: ServerResponse;
  private readonly bodyReader: BodyReader;
  private share: CapacityShare | undefined;
  private readBytes: number | undefined;

  constructor(incoming: IncomingMessage, outgoing: ServerResponse, bodyReader: BodyReader) {
    this.incoming = incoming;
    this.outgoing = outgoing;
    this.bodyReader = bodyReader;
    this.path = pathOf(incoming);
  }

  get method(): string {
    return this.incoming.method ?? '';
  }

  /** The peer's IP address, which may be a proxy's. */
  get address(): string | undefined {
    return this.incoming.socket.remoteAddress;
  }

  /** Who holds the request's bytes. Until its body is parsed, a request for several keys names no bucket. */
  get tenant(): Tenant {
    const bucket = this.demands?.[0]?.bucket ?? this.path.split('/', 4)[3] ?? '';
    return { caller: this.caller ?? '', bucket };
  }

  get scheme(): string {
    return 'encrypted' in this.incoming.socket ? 'https' : 'http';
  }

  /** The query string, without the question mark. */
  get query(): string {
    return this.incoming.url?.slice(this.path.length + 1) ?? '';
  }

  /** Returns a header by its lower-case name. Repeated headers are joined with ", ". */
  header(name: string): string | undefined {
    const value = this.incoming.headers[name];
    return typeof value === 'string' ? value : undefined;
  }

  /** In lower case. */
  get headerNames(): readonly string[] {
    return Object.keys(this.incoming.headers);
  }

  /** Returns the headers whose names start with the prefix, with the prefix removed. */
  headersWithPrefix(prefix: string): [name: string, value: string][] {
    const found: [string, string][] = [];
    const { headers } = this.incoming;
    for (const name in headers) {
      const value = headers[name];
      if (typeof value === 'string' && name.startsWith(prefix))
        found.push([name.slice(prefix.length), value]);
    }
    return found;
  }

  /** Reads the body, or throws Refused if it exceeds `bytesMax` or the budget. */
  async body(bytesMax: number, options: BodyOptions): Promise<Uint8Array> {
    this.share ??= this.bodyReader.share(this.tenant);
    const body = await this.bodyReader.read(this.incoming, bytesMax, this.share, options);
    this.readBytes = body.length;
    return body;
  }

  /** The size of the body. Of one that was not read, a client can claim any size, so that is limited. */
  get bodyBytes(): number {
    return this.readBytes ?? Math.min(Number(this.header('content-length') ?? 0), VALUE_BYTES_MAX);
  }

  get isDisconnected(): boolean {
    // Node ends its side as soon as it has read the end of the client's, and destroys the socket only later.
    const { socket } = this.incoming;
    return socket.destroyed || socket.writableEnded || this.outgoing.destroyed;
  }

  /** Calls the listener when the response has been sent, or the client has disconnected. */
  onClose(listener: () => void): void {
    this.outgoing.once('close', listener);
  }

  disconnect(): void {
    this.incoming.socket.destroy();
  }

  /** Returns the body's bytes to the budget once the handler is done. */
  release(): void {
    this.share?.release();
  }
}

export function pathOf({ url = '' }: IncomingMessage): string {
  const queryAt = url.indexOf('?');
  return queryAt < 0 ? url : url.slice(0, queryAt);
}
