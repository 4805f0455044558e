import type { HttpRequest } from './request.ts';
import type { HandlerResult } from './problem-response.ts';
import type { HeaderFields } from './reply.ts';

/** Lets web pages of the listed origins call the API. Credentials travel in `Authorization`, so cookies are not allowed. */
export class Cors {
  private readonly origins: ReadonlySet<string>;

  constructor(origins: readonly string[]) {
    this.origins = new Set(origins);
  }

  /**
   * Responds to a preflight, which carries no credentials. Returns undefined for any other request, and for
   * an unknown path.
   */
  preflight(request: HttpRequest, methods: readonly string[]): HandlerResult | undefined {
    if (request.method !== 'OPTIONS' || request.header('access-control-request-method') === undefined)
      return undefined;
    if (methods.length === 0) return undefined;
    if (this.originOf(request) === undefined) return NOT_LISTED;
    // Metadata headers have no fixed names, so a listed origin may send any header that it requests.
    const requested = request.header('access-control-request-headers');
    const headers = {
      'Access-Control-Allow-Methods': methods.join(', '),
      ...(requested === undefined ? {} : { 'Access-Control-Allow-Headers': requested }),
      'Access-Control-Max-Age': `${PREFLIGHT_SECONDS}`,
    };
    return { status: 204, headers, body: null };
  }

  /** Adds the CORS headers that let a listed origin read every header of the response. */
  addHeaders(request: HttpRequest, headers: HeaderFields): HeaderFields {
    const varied = {
      ...headers,
      Vary: headers['Vary'] === undefined ? 'Origin' : `${headers['Vary']}, Origin`,
    };
    const origin = this.originOf(request);
    if (origin === undefined) return varied;
    const exposed = Object.keys(headers).join(', ');
    return { ...varied, 'Access-Control-Allow-Origin': origin, 'Access-Control-Expose-Headers': exposed };
  }

  private originOf(request: HttpRequest): string | undefined {
    const origin = request.header('origin');
    return origin !== undefined && this.origins.has(origin) ? origin : undefined;
  }
}

const PREFLIGHT_SECONDS = 600;
const NOT_LISTED: HandlerResult = {
  problem: {
    code: 'forbidden',
    reason: 'origin',
    detail: "This origin is not among the coordinator's --cors-origins.",
  },
  headers: {},
};
