import { REQUEST_HEADERS } from '@circlet/shared/api/headers.ts';
import { invalidParameter, Refused } from '../../service/problems.ts';
import type { HttpRequest } from '../request.ts';
import type { RouteId } from '../routes.ts';
import { parseQuery } from './query.ts';

/**
 * A write is obeyed whole, or refused. Handlers validate what they act on, and this refuses what they would ignore: the
 * sender of a batch with `Circlet-TTL` believes that its values will expire.
 */

const META = 'Circlet-Meta-*';
const CONDITIONS = ['If-Match', 'If-None-Match', 'If-Unmodified-Since'] as const;
const DIRECTIVES = [...REQUEST_HEADERS, META, ...CONDITIONS, 'Idempotency-Key'] as const;
type Directive = (typeof DIRECTIVES)[number];

/** A route that is safe to repeat anyway has obeyed these too. */
const RETRIES = ['Idempotency-Key', 'Circlet-Sequence', 'Circlet-Retry', 'Circlet-Idempotency-TTL'] as const;
const OF_DELETE = [...RETRIES, 'Circlet-Context', ...CONDITIONS] as const;
const OF_PUT = [...OF_DELETE, 'Circlet-TTL', META] as const;
const OF_LOCK = [...RETRIES, 'Circlet-TTL', 'Circlet-Lock-Value'] as const;

interface Takes {
  /** Those that the handler acts on, or refuses with advice of its own. */
  readonly headers: readonly Directive[];
  readonly advice?: string;
  readonly hasNoBody?: true;
}

const IN_BODY = 'Each operation has its own fields in the body.';

/** The other routes that change something take no query, and no header but those for retries. */
const TAKES: Readonly<Partial<Record<string, Takes>>> = {
  putObject: { headers: OF_PUT },
  deleteObject: { headers: OF_DELETE, hasNoBody: true },
  touchObject: { headers: [...RETRIES, 'Circlet-Context', 'Circlet-TTL'], hasNoBody: true },
  batch: { headers: ['Circlet-Retry'], advice: IN_BODY },
  putAtomic: { headers: OF_PUT },
  patchAtomic: { headers: OF_PUT },
  deleteAtomic: { headers: OF_DELETE, hasNoBody: true },
  touchAtomic: { headers: [...OF_DELETE, 'Circlet-TTL'], hasNoBody: true },
  transaction: { headers: RETRIES, advice: IN_BODY },
  acquireLock: {
    headers: [...OF_LOCK, 'Circlet-Short-Lease', 'Circlet-Reserve'],
    hasNoBody: true,
    advice: 'Send the headers Circlet-TTL and Circlet-Lock-Value, and wait=SECONDS in the query.',
  },
  renewLock: { headers: [...OF_LOCK, 'Circlet-Lock-Sequence'], hasNoBody: true },
  // A client gives up an acquisition by repeating its headers.
  releaseLock: { headers: [...OF_LOCK, 'Circlet-Short-Lease', 'Circlet-Reserve'], hasNoBody: true },
} satisfies Partial<Record<RouteId, Takes>>;

/** Some libraries send `{}` or `null` unasked. */
const EMPTY_BODY_BYTES_MAX = 'null'.length;

const BY_NAME = new Map(DIRECTIVES.map((name) => [name.toLowerCase(), name]));
const KNOWN = `${REQUEST_HEADERS.join(', ')} and Circlet-Meta-NAME`;

/**
 * Throws Refused if a request to a route that changes something has a part that the route would ignore. Returns a promise
 * only if it must read a body to know.
 */
export function refuseIgnored(request: HttpRequest, routeId: string): Promise<void> | undefined {
  const takes = TAKES[routeId];
  const { headers, advice = '', hasNoBody } = takes ?? { headers: RETRIES };
  for (const name of request.headerNames) {
    const directive = directiveOf(name);
    if (directive === 'unknown')
      throw invalidParameter(
        'unknown_header',
        `The request has a Circlet-* header that no write takes, perhaps one of a response; nothing was changed. Writes take only ${KNOWN}. To set an expiry, send Circlet-TTL. To require a revision, send If-Match: revision=N.`,
      );
    // Generated clients send an unset header as an empty one.
    if (directive !== undefined && !headers.includes(directive) && request.header(name) !== '')
      throw invalidParameter('header', takesNo(directive, advice));
  }
  if (takes === undefined && Object.keys(parseQuery(request.query)).length > 0)
    throw invalidParameter('unknown', takesNo('query parameters', advice));
  const mayHaveBody =
    Number(request.header('content-length')) > 0 || request.header('transfer-encoding') !== undefined;
  return hasNoBody && mayHaveBody ? refuseBody(request, advice) : undefined;
}

function takesNo(part: string, advice: string): string {
  return `This request takes no ${part}; nothing was changed. ${advice}`.trimEnd();
}

async function refuseBody(request: HttpRequest, advice: string): Promise<void> {
  try {
    await request.body(EMPTY_BODY_BYTES_MAX);
  } catch (error) {
    if (!(error instanceof Refused && error.problem.code === 'value_too_large')) throw error;
    throw invalidParameter('body', takesNo('body', advice));
  }
}

/** A read changes nothing, so it goes on with a warning. */
export function unknownHeaderWarning({ headerNames }: HttpRequest): string | undefined {
  return headerNames.some((name) => directiveOf(name) === 'unknown')
    ? `unknown_header: a Circlet-* header was ignored, because it is none of ${KNOWN}`
    : undefined;
}

/** Returns undefined for a header that asks nothing of a write, such as `Accept`. */
function directiveOf(name: string): Directive | 'unknown' | undefined {
  if (!name.startsWith('circlet-')) return BY_NAME.get(name);
  return name.startsWith('circlet-meta-') ? META : (BY_NAME.get(name) ?? 'unknown');
}
