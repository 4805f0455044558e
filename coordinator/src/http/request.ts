import { ANONYMOUS, type Principal } from '../auth/principal.ts';
import type { BudgetShare } from '../core/admission/byte-budget.ts';
import type { IncomingMessage } from '../node/builtins.ts';
import type { BodyOptions, BodyReader } from './parse/request-body.ts';

/**
 * An HTTP request as the handlers see it. It reads directly from Node's message, so the path is exactly what
 * the client sent, and no URL or Headers object is built.
 */
export class HttpRequest {
  /** Identifies the request in its response, the log and traces. `mount` sets it before the handler runs. */
  traceId = '';
  /** The authenticated client. `mount` sets it before the handler runs. */
  principal: Principal = ANONYMOUS;
  /** The path with its escapes and dot segments untouched. */
  readonly path: string;
  private readonly incoming: IncomingMessage;
  private readonly bodyReader: BodyReader;
  private share: BudgetShare | undefined;

  constructor(incoming: IncomingMessage, bodyReader: BodyReader) {
    this.incoming = incoming;
    this.bodyReader = bodyReader;
    this.path = pathOf(incoming);
  }

  get method(): string {
    return this.incoming.method ?? '';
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
  body(bytesMax: number, options: BodyOptions): Promise<Uint8Array> {
    this.share ??= this.bodyReader.share();
    return this.bodyReader.read(this.incoming, bytesMax, this.share, options);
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
