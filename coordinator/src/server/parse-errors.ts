import { METHODS } from 'node:http';
import type { App } from '../http/hono-env.ts';
import { methodsOf } from '../http/endpoint.ts';
import type { ProblemWithHeaders } from '../http/problem-response.ts';
import { unrouted } from '../http/unrouted.ts';

/** An error from Node's HTTP parser. */
export interface ParserError extends Error {
  readonly code?: string;
  readonly rawPacket?: Buffer;
}

/** Returns the problem to send before closing a connection whose bytes could not be parsed as a request. */
export function parseErrorProblem({ code, rawPacket }: ParserError, app: App): ProblemWithHeaders {
  switch (code) {
    case 'HPE_HEADER_OVERFLOW':
      return HEAD_TOO_LARGE;
    case 'HPE_CHUNK_EXTENSIONS_OVERFLOW':
      return {
        problem: { code: 'value_too_large', detail: 'The chunk extensions are too long.' },
        headers: {},
      };
    case 'ERR_HTTP_REQUEST_TIMEOUT':
      return {
        problem: {
          code: 'request_timeout',
          detail: 'The request did not arrive in time. Send the whole request again.',
        },
        headers: {},
      };
    case 'HPE_INVALID_METHOD':
      return unknownMethod(rawPacket, app) ?? NOT_HTTP;
    default:
      return NOT_HTTP;
  }
}

export const HEAD_TOO_LARGE: ProblemWithHeaders = {
  problem: { code: 'headers_too_large', detail: 'The request has too many headers, or they are too long.' },
  headers: {},
};

const NOT_HTTP: ProblemWithHeaders = {
  problem: {
    code: 'bad_request',
    detail: 'The request is not valid HTTP/1.1 (RFC 9112). The connection is closed.',
  },
  headers: {},
};

const REQUEST_LINE = /^([!#$%&'*+.^_`|~0-9A-Za-z-]+) (\/[^\s?]*)\S* HTTP\/1\.[01]\r\n/;

/** Returns a 405 or 404 for a well-formed request whose method is not in the parser's fixed list. */
function unknownMethod(packet: Buffer | undefined, app: App): ProblemWithHeaders | undefined {
  const [, method = '', path] = REQUEST_LINE.exec(packet?.toString('latin1') ?? '') ?? [];
  return path === undefined || METHODS.includes(method) ? undefined : unrouted(path, methodsOf(app, path));
}

/** Returns the method of a request that could not be parsed, if the failing packet begins with one. */
export function methodIn({ rawPacket }: ParserError): string | undefined {
  return /^([A-Z]+) /.exec(rawPacket?.toString('latin1', 0, 16) ?? '')?.[1];
}
