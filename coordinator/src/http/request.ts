import type { HttpBindings } from '@hono/node-server';
import type { Context } from 'hono';
import { ANYBODY, type Principal } from '../auth/principal.ts';
import type { IncomingMessage } from '../node/builtins.ts';
import type { BudgetShare } from '../service/byte-budget.ts';
import type { BodyReader } from './parse/request-body.ts';

/** What Hono is handed by the server; a request made by `app.request()` comes without. */
export type Bindings = Partial<HttpBindings>;

/**
 * One HTTP request as the handlers see it. On a socket it reads straight from Node's message: the path is the one the
 * client wrote, and neither a URL nor a Headers object is built for it.
 */
export interface Call {
  /** Names the request in its answer, in the log and in traces. Whoever serves it sets it first. */
  traceId: string;
  /** Who makes it. As with the trace, whoever serves it sets it first. */
  principal: Principal;
  readonly method: string;
  readonly scheme: string;
  /** The path with its escapes and dot segments untouched. */
  readonly path: string;
  /** What follows the question mark. */
  readonly query: string;
  /** Several fields of one name are joined by ", ". The name is lower-case. */
  header(name: string): string | undefined;
  /** The fields whose names begin with the prefix, without it. */
  headersAfter(prefix: string): [name: string, value: string][];
  /** Throws Refused when it is larger than that, or there is no room for it. `copies`: how often the handler will hold it. */
  body(bytesMax: number, copies?: number): Promise<Uint8Array>;
  /** Its handler is done, and its body no longer counts against the budget. */
  release(): void;
}

export function callOf(c: Context<{ Bindings: Bindings }>, intake: BodyReader): Call {
  // `app.request()` leaves the bindings out altogether.
  const incoming = (c.env as Bindings | undefined)?.incoming;
  return incoming === undefined ? new FetchCall(c.req.raw, intake) : new SocketCall(incoming, intake);
}

/** The path by which Hono routes: ours, so that `/v1/kv/../admin` is a bad key and not another route. */
export function routedPath(request: Request, bindings: Bindings | undefined): string {
  return pathOf(bindings?.incoming?.url ?? targetOf(request.url));
}

class SocketCall implements Call {
  traceId = '';
  principal = ANYBODY;
  readonly path: string;
  private readonly incoming: IncomingMessage;
  private readonly intake: BodyReader;
  private share: BudgetShare | undefined;

  constructor(incoming: IncomingMessage, intake: BodyReader) {
    this.incoming = incoming;
    this.intake = intake;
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

  headersAfter(prefix: string): [string, string][] {
    const found: [string, string][] = [];
    const { headers } = this.incoming;
    for (const name in headers) {
      const value = headers[name];
      if (typeof value === 'string' && name.startsWith(prefix))
        found.push([name.slice(prefix.length), value]);
    }
    return found;
  }

  body(bytesMax: number, copies = 1): Promise<Uint8Array> {
    this.share ??= this.intake.share();
    return this.intake.fromSocket(this.incoming, bytesMax, this.share, copies);
  }

  release(): void {
    this.share?.release();
  }
}

class FetchCall implements Call {
  traceId = '';
  principal = ANYBODY;
  readonly path: string;
  readonly query: string;
  private readonly request: Request;
  private readonly intake: BodyReader;

  constructor(request: Request, intake: BodyReader) {
    this.request = request;
    this.intake = intake;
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

  headersAfter(prefix: string): [string, string][] {
    return [...this.request.headers]
      .filter(([name]) => name.startsWith(prefix))
      .map(([name, value]) => [name.slice(prefix.length), value]);
  }

  body(bytesMax: number): Promise<Uint8Array> {
    return this.intake.fromStream(this.request.body, bytesMax);
  }

  /** Only bodies from sockets are counted. */
  release(): void {}
}

/** The request target of an absolute URL. */
function targetOf(url: string): string {
  const slash = url.indexOf('/', url.indexOf('://') + 3);
  return slash < 0 ? '/' : url.slice(slash);
}

function pathOf(target: string): string {
  const question = target.indexOf('?');
  return question < 0 ? target : target.slice(0, question);
}

function queryOf(target: string): string {
  const question = target.indexOf('?');
  return question < 0 ? '' : target.slice(question + 1);
}
