import type { Call } from './request.ts';
import type { Handled } from './problem-response.ts';
import type { HeaderFields } from './reply.ts';
import { type AnyRoute, methodsOf } from './routes.ts';

/** Lets web pages of the listed origins call the API. Credentials travel in `Authorization`, so cookies are not allowed. */
export class Cors {
  private readonly origins: ReadonlySet<string>;

  constructor(origins: readonly string[]) {
    this.origins = new Set(origins);
  }

  /** The response to a preflight, which carries no credentials. Undefined for any other request, and for an unknown path. */
  preflight(call: Call, routes: readonly AnyRoute[]): Handled | undefined {
    if (call.method !== 'OPTIONS' || call.header('access-control-request-method') === undefined)
      return undefined;
    const methods = methodsOf(call.path, routes);
    if (methods.length === 0) return undefined;
    if (this.originOf(call) === undefined) return NOT_LISTED;
    // Metadata headers have no fixed names, so a listed origin may send whatever it asks for.
    const asked = call.header('access-control-request-headers');
    const headers = {
      'Access-Control-Allow-Methods': methods.join(', '),
      ...(asked === undefined ? {} : { 'Access-Control-Allow-Headers': asked }),
      'Access-Control-Max-Age': `${PREFLIGHT_SECONDS}`,
    };
    return { status: 204, headers, body: null };
  }

  /** A response's headers, with those that let a listed origin read all of them. */
  share(call: Call, headers: HeaderFields): HeaderFields {
    const varied = {
      ...headers,
      Vary: headers['Vary'] === undefined ? 'Origin' : `${headers['Vary']}, Origin`,
    };
    const origin = this.originOf(call);
    if (origin === undefined) return varied;
    const exposed = Object.keys(headers).join(', ');
    return { ...varied, 'Access-Control-Allow-Origin': origin, 'Access-Control-Expose-Headers': exposed };
  }

  private originOf(call: Call): string | undefined {
    const origin = call.header('origin');
    return origin !== undefined && this.origins.has(origin) ? origin : undefined;
  }
}

const PREFLIGHT_SECONDS = 600;
const NOT_LISTED: Handled = {
  problem: {
    code: 'forbidden',
    reason: 'origin',
    detail: "This origin is not among the coordinator's --cors-origins.",
  },
  headers: {},
};
