import type { HttpBindings } from '@hono/node-server';
import type { Context } from 'hono';
import { ANONYMOUS, type Principal } from '../auth/principal.ts';
import type { IncomingMessage } from '../node/builtins.ts';
import type { BudgetShare } from '../service/byte-budget.ts';
import type { BodyOptions, BodyReader } from './parse/request-body.ts';

/** The Node objects that the server passes to Hono. A request made with `app.request()` has none. */
export type Bindings = Partial<HttpBindings>;

/**
 * An HTTP request as the handlers see it. On a socket it reads directly from Node's message, so the path is
 * exactly what the client sent, and no URL or Headers object is built.
 */
export interface HttpRequest {
  /** Identifies the request in its response, the log and traces. `mount` sets it before the handler runs. */
  traceId: string;
  /** The authenticated client. `mount` sets it before the handler runs. */
  principal: Principal;
  readonly method: string;
  readonly scheme: string;
  /** The path with its escapes and dot segments untouched. */
  readonly path: string;
  /** The query string, without the question mark. */
  readonly query: string;
  /** Returns a header by its lower-case name. Repeated headers are joined with ", ". */
  header(name: string): string | undefined;
  /** Returns the headers whose names start with the prefix, with the prefix removed. */
  headersWithPrefix(prefix: string): [name: string, value: string][];
  /** Reads the body, or throws Refused if it exceeds `bytesMax` or the budget. */
  body(bytesMax: number, options: BodyOptions): Promise<Uint8Array>;
  /** Returns the body's bytes to the budget once the handler is done. */
  release(): void;
}

export function requestOf(c: Context<{ Bindings: Bindings }>, bodyReader: BodyReader): HttpRequest {
  // `app.request()` leaves the bindings out altogether.
  const incoming = (c.env as Bindings | undefined)?.incoming;
  return incoming === undefined
    ? new FetchRequest(c.req.raw, bodyReader)
    : new SocketRequest(incoming, bodyReader);
}

/**
 * Returns the raw path for Hono to route by, so that `/v1/kv/../admin` is an invalid key and not another
 * route.
 */
export function routedPath(request: Request, bindings: Bindings | undefined): string {
  return pathOf(bindings?.incoming?.url ?? targetOf(request.url));
}

export class SocketRequest implements HttpRequest {
  traceId = '';
  principal = ANONYMOUS;
  readonly path: string;
  private readonly incoming: IncomingMessage;
  private readonly bodyReader: BodyReader;
  private share: BudgetShare | undefined;

  constructor(incoming: IncomingMessage, bodyReader: BodyReader) {
    this.incoming = incoming;
    this.bodyReader = bodyReader;
    this.path = pathOf(incoming.url ?? '');
  }

  get method(): string {
    return this.incoming.method ?? '';
  }

  get scheme(): string {
    return 'encrypted' in this.incoming.socket ? 'https' : 'http';
  }

  get query(): string {
    return queryOf(this.incoming.url ?? '');
  }

  header(name: string): string | undefined {
    const value = this.incoming.headers[name];
    return typeof value === 'string' ? value : undefined;
  }

  headersWithPrefix(prefix: string): [string, string][] {
    const found: [string, string][] = [];
    const { headers } = this.incoming;
    for (const name in headers) {
      const value = headers[name];
      if (typeof value === 'string' && name.startsWith(prefix))
        found.push([name.slice(prefix.length), value]);
    }
    return found;
  }

  body(bytesMax: number, options: BodyOptions): Promise<Uint8Array> {
    this.share ??= this.bodyReader.share();
    return this.bodyReader.fromSocket(this.incoming, bytesMax, this.share, options);
  }

  release(): void {
    this.share?.release();
  }
}

class FetchRequest implements HttpRequest {
  traceId = '';
  principal = ANONYMOUS;
  readonly path: string;
  readonly query: string;
  private readonly request: Request;
  private readonly bodyReader: BodyReader;

  constructor(request: Request, bodyReader: BodyReader) {
    this.request = request;
    this.bodyReader = bodyReader;
    const target = targetOf(request.url);
    this.path = pathOf(target);
    this.query = queryOf(target);
  }

  get method(): string {
    return this.request.method;
  }

  get scheme(): string {
    return this.request.url.startsWith('https:') ? 'https' : 'http';
  }

  header(name: string): string | undefined {
    return this.request.headers.get(name) ?? undefined;
  }

  headersWithPrefix(prefix: string): [string, string][] {
    return [...this.request.headers]
      .filter(([name]) => name.startsWith(prefix))
      .map(([name, value]) => [name.slice(prefix.length), value]);
  }

  body(bytesMax: number, options: BodyOptions): Promise<Uint8Array> {
    return this.bodyReader.fromStream(this.request.body, bytesMax, options);
  }

  /** Only bodies from sockets are counted. */
  release(): void {}
}

/** Returns the path and query of an absolute URL. */
function targetOf(url: string): string {
  const slash = url.indexOf('/', url.indexOf('://') + 3);
  return slash < 0 ? '/' : url.slice(slash);
}

function pathOf(target: string): string {
  const queryAt = target.indexOf('?');
  return queryAt < 0 ? target : target.slice(0, queryAt);
}

function queryOf(target: string): string {
  const queryAt = target.indexOf('?');
  return queryAt < 0 ? '' : target.slice(queryAt + 1);
}
