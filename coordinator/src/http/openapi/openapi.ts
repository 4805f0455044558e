import { replicaCountSchema } from '@circlet/shared/api/buckets.ts';
import { type ProblemCode, PROBLEMS } from '@circlet/shared/api/codes.ts';
import { problemSchema } from '@circlet/shared/api/problems.ts';
import { ATOMIC_BUCKET_BYTES_MAX } from '@circlet/shared/atomic/key.ts';
import { BUCKET_BYTES_MAX, KEY_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import * as z from 'zod';
import {
  type ResponseDoc,
  type BodyFormat,
  HEADERS,
  type HeaderName,
  NAMED_SCHEMAS,
  OPERATION_DOCS,
  type OperationDoc,
} from './openapi-operations.ts';
import type { ClusterView } from '../../service/port.ts';
import { queryRulesFor } from '../parse/quorum-params.ts';
import { jsonReply, type Reply } from '../reply.ts';
import { type ApiRoute, ROUTES } from '../routes.ts';

/**
 * Serves `GET /openapi.json`. The document is generated from the route table and the validating schemas, so
 * it stays current.
 */
export class OpenApi {
  private readonly view: ClusterView;
  private cached: { readonly replicas: number; readonly reply: Reply } | undefined;

  constructor(view: ClusterView) {
    this.view = view;
  }

  /** Returns the document, rebuilt when N changes, because the valid quorum values depend on N. */
  document(): Reply {
    const { replicas, version } = this.view;
    if (this.cached?.replicas !== replicas)
      this.cached = { replicas, reply: jsonReply(200, openApiDocument(replicas, version)) };
    return this.cached.reply;
  }
}

type Json = Record<string, unknown>;

const BEARER = {
  type: 'http',
  scheme: 'bearer',
  description: 'A token from `circlet token`, or a JWT of the configured OpenID Connect provider.',
};
/** The problems that authentication can return. `overloaded` is a token's rate limit. */
const AUTH_PROBLEMS: readonly ProblemCode[] = [
  'unauthorized',
  'forbidden',
  'overloaded',
  'issuer_unavailable',
];

export function openApiDocument(replicas: number, version: string): Json {
  const paths: Record<string, Json> = {};
  for (const route of ROUTES) {
    const item = (paths[route.path] ??= {});
    item[route.method.toLowerCase()] = operation(route, OPERATION_DOCS[route.id], replicas);
  }
  return {
    openapi: '3.1.0',
    info: {
      title: 'Circlet',
      version,
      license: { name: 'MIT', identifier: 'MIT' },
      description:
        'A Dynamo-style replicated key-value store: it keeps accepting writes while machines fail, keeps concurrent values side by side, and never silently drops a write that it acknowledged.',
    },
    servers: [{ url: '/', description: 'The coordinator that served this document.' }],
    security: [{ bearer: [] }],
    paths,
    components: { schemas: namedSchemas(replicas), securitySchemes: { bearer: BEARER } },
  };
}

function operation(route: ApiRoute, doc: OperationDoc, replicas: number): Json {
  const { tag, summary, description, requestBody } = doc;
  const isOpen = 'isOpen' in route;
  const problems = [...new Set([...doc.problems, ...(isOpen ? [] : AUTH_PROBLEMS)])];
  const responses = responsesOf({ ...doc, problems });
  return {
    operationId: route.id,
    tags: [tag],
    summary,
    ...(description === undefined ? {} : { description }),
    parameters: [
      ...keyParameters(route),
      ...queryParameters(doc, replicas),
      ...headerParameters(route, doc.requestHeaders ?? []),
    ],
    ...(requestBody === undefined
      ? {}
      : {
          requestBody: { required: true, content: requestBody === 'bytes' ? OCTETS : contentOf(requestBody) },
        }),
    ...(isOpen ? { security: [] } : {}),
    responses: route.method === 'HEAD' ? withoutBodies(responses) : responses,
  };
}

function keyParameters({ path }: ApiRoute): readonly Json[] {
  const bucket = /\/(?:atomic|locks)\//.test(path) ? ATOMIC_BUCKET_BYTES_MAX : BUCKET_BYTES_MAX;
  const bounds: Record<string, number> = { bucket, key: KEY_BYTES_MAX };
  return [...path.matchAll(/\{(\w+)\}/g)].map(([, name = '']) => ({
    name,
    in: 'path',
    required: true,
    description: `Percent-encoded UTF-8, 1 to ${bounds[name]} bytes, byte-exact; no NUL, not "." or "..".`,
    schema: { type: 'string', minLength: 1, maxLength: bounds[name], pattern: String.raw`^[^\x00]+$` },
  }));
}

function queryParameters({ query }: OperationDoc, replicas: number): readonly Json[] {
  if (query === undefined) return [];
  const { shape } = queryRulesFor(replicas)[query];
  return Object.entries(shape).map(([name, type]) => {
    const { description, ...schema } = jsonSchema(type);
    return { name, in: 'query', required: !type.safeParse(undefined).success, description, schema };
  });
}

const TAG = String.raw`(W/)?"[!#-~\x80-\xff]*"`;
/** `*`, or a list of entity tags, which may have empty elements. */
const TAGS = String.raw`^(\*|[\t ,]*${TAG}([\t ]*,[\t ,]*${TAG})*[\t ,]*)$`;
const TAGS_OR_REVISION = `${TAGS}|^revision=[1-9][0-9]{0,19}$`;

/** The syntax of request headers. The bounds of the numbers are in their descriptions. */
const HEADER_SYNTAX: Partial<Record<HeaderName, Json>> = {
  'Circlet-Idempotency-TTL': { pattern: '^[0-9]{1,3}$' },
  'Circlet-Lock-Sequence': { pattern: '^[0-9]{1,15}$' },
  'Circlet-Reserve': { pattern: '^([1-9]|1[0-5])$' },
  'Circlet-Retry': { pattern: '^(true|false)$' },
  'Circlet-Short-Lease': { pattern: '^(true|false)$' },
  'Circlet-Sequence': { pattern: '^[0-9]{1,15}$' },
  'Circlet-TTL': { pattern: '^(keep|(keep, ?)?[0-9]{1,10})$' },
  'Idempotency-Key': { pattern: '^[!-~]{1,128}$' },
  'If-Match': { pattern: TAGS },
  'If-None-Match': { pattern: TAGS },
};
const WRITE_HEADER_SYNTAX = { ...HEADER_SYNTAX, 'If-None-Match': { pattern: '^[*]$' } };
const TOUCH_HEADER_SYNTAX = { ...WRITE_HEADER_SYNTAX, 'Circlet-TTL': { pattern: '^[0-9]{1,10}$' } };

function headerParameters({ method, path }: ApiRoute, names: readonly HeaderName[]): readonly Json[] {
  const isTouch = path.startsWith('/v1/touch/');
  const writeSyntax = isTouch ? TOUCH_HEADER_SYNTAX : WRITE_HEADER_SYNTAX;
  const conditionSyntax = path.includes('/atomic/') && { 'If-Match': { pattern: TAGS_OR_REVISION } };
  const syntax =
    method === 'GET' || method === 'HEAD' ? HEADER_SYNTAX : { ...writeSyntax, ...conditionSyntax };
  return (
    names
      // OpenAPI describes these two by the content types of bodies.
      .filter((name) => name !== 'Content-Type' && name !== 'Accept')
      .map((name) => ({
        name,
        in: 'header',
        required: isTouch && name === 'Circlet-TTL',
        description: HEADERS[name],
        schema: { type: 'string', ...syntax[name] },
      }))
  );
}

function responsesOf({ responses: documented, problems, query, requestHeaders = [] }: OperationDoc): Json {
  const responses: Json = {};
  for (const [status, doc] of Object.entries(documented)) responses[status] = response(doc);
  // Only atomic keys and the releases of locks have receipts.
  const recordsRefusals = requestHeaders.includes('Circlet-Idempotency-TTL') || query === 'release';
  for (const [status, codes] of Object.entries(byStatus(problems)))
    responses[status] = problemResponse(codes, recordsRefusals);
  return responses;
}

/** A generated client would try to parse the body that a response to HEAD declares. */
function withoutBodies(responses: Json): Json {
  return Object.fromEntries(
    Object.entries(responses).map(([status, each]) => {
      const { content: _, ...rest } = each as Json;
      return [status, rest];
    }),
  );
}

function response({ description, headers = [], content }: ResponseDoc): Json {
  return {
    description,
    headers: headerObjects([...headers, 'Circlet-Trace-Id', 'Circlet-Traced']),
    ...(content === undefined ? {} : { content: contentOf(content) }),
  };
}

function byStatus(codes: readonly ProblemCode[]): Record<string, ProblemCode[]> {
  const statuses: Record<string, ProblemCode[]> = {};
  for (const code of codes) {
    (statuses[PROBLEMS[code].status] ??= []).push(code);
    // A 429 guarantees that nothing was written. If the outcome is unknown, the status is 503.
    if (code === 'overloaded') (statuses[503] ??= []).push(code);
  }
  return statuses;
}

/** The refusals that depend on the stored value, which `Circlet-Retry` makes final. */
const RECORDED: ReadonlySet<ProblemCode> = new Set([
  'precondition_failed',
  'wrong_type',
  'out_of_range',
  'value_too_large',
  'lock_lost',
]);

function problemResponse(codes: readonly ProblemCode[], recordsRefusals: boolean): Json {
  const mayBeFinal = recordsRefusals && codes.some((code) => RECORDED.has(code));
  return {
    description: codes.map((code) => `\`${code}\`: ${PROBLEMS[code].title}.`).join(' '),
    headers: headerObjects([
      ...(codes.includes('overloaded') || codes.includes('history_full') ? (['Retry-After'] as const) : []),
      ...(mayBeFinal ? (['Circlet-Final'] as const) : []),
      'Circlet-Trace-Id',
      'Circlet-Traced',
    ]),
    content: { 'application/problem+json': { schema: jsonSchema(problemSchema) } },
  };
}

function headerObjects(names: readonly HeaderName[]): Json {
  return Object.fromEntries(
    names.map((name) => [name, { description: HEADERS[name], schema: { type: 'string' } }]),
  );
}

/** Client generators need a schema to give a body a type. */
const BYTES = { schema: { type: 'string', format: 'binary' } };
/** A value may have any type, but generators skip a body that has only a wildcard, or send it as JSON. */
const OCTETS = { 'application/octet-stream': BYTES };

function contentOf(content: BodyFormat): Json {
  if (content === 'bytes') return { ...OCTETS, '*/*': BYTES };
  if (content === 'events') {
    const anyOf = ['WatchReset', 'WatchChange', 'WatchCursor', 'WatchUnreadable', 'Problem'].map((name) => ({
      $ref: refOf(name),
    }));
    return { 'text/event-stream': { schema: { anyOf: [...anyOf, { type: 'object', maxProperties: 0 }] } } };
  }
  if (content === 'siblings') {
    return { 'application/json': { schema: { $ref: refOf('Siblings') } }, 'multipart/mixed': BYTES };
  }
  return { 'application/json': { schema: jsonSchema(content) } };
}

/** Returns a reference for a named schema, and the schema itself otherwise. */
function jsonSchema(type: z.ZodType): Json {
  const name = NAMED_SCHEMAS.find((named) => named === type)?.meta()?.id;
  if (name !== undefined) return { $ref: refOf(name) };
  const { $schema: _, ...schema } = z.toJSONSchema(type, { override: simplifySchema }) as Json;
  return schema;
}

function namedSchemas(replicas: number): Json {
  const registry = z.registry<{ id: string }>();
  for (const type of NAMED_SCHEMAS) registry.add(type, { id: type.meta()?.id ?? '' });
  const variants = NAMED_SCHEMAS.flatMap(variantsOf);
  for (const { type, id } of variants) registry.add(type, { id });
  const { schemas } = z.toJSONSchema(registry, {
    uri: refOf,
    override: (context) => {
      simplifySchema(context);
      if (context.zodSchema === replicaCountSchema) context.jsonSchema.maximum = replicas;
      // The default and the discriminator let generated clients fill in `op`.
      const tagged = variants.find(({ type }) => type.shape.op === context.zodSchema);
      if (tagged !== undefined) context.jsonSchema.default = tagged.op;
      const mapping = variantsOf(context.zodSchema).map(({ op, id }) => [op, refOf(id)]);
      if (mapping.length > 0)
        context.jsonSchema['discriminator'] = { propertyName: 'op', mapping: Object.fromEntries(mapping) };
    },
  });
  return Object.fromEntries(
    Object.entries(schemas).map(([name, schema]) => {
      const { $schema: _schema, $id: _id, ...rest } = schema as Json;
      return [name, rest];
    }),
  );
}

interface Variant {
  readonly type: z.ZodObject<{ op: z.ZodLiteral<string> }>;
  readonly op: string;
  readonly id: string;
}

/** Names each kind of operation, as in `PutOperation`. Generators number unnamed variants, or drop them. */
function variantsOf(union: unknown): readonly Variant[] {
  if (!(union instanceof z.ZodDiscriminatedUnion) || union.def.discriminator !== 'op') return [];
  return (union.options as readonly Variant['type'][]).map((type) => {
    const op = type.shape.op.value;
    return { type, op, id: type.meta()?.id ?? `${op.charAt(0).toUpperCase()}${op.slice(1)}Operation` };
  });
}

/** Leaves response objects open, because they may gain fields, and drops the implicit safe-integer bounds. */
function simplifySchema({
  zodSchema,
  jsonSchema: schema,
}: {
  zodSchema: z.core.$ZodTypes;
  jsonSchema: z.core.JSONSchema.BaseSchema;
}): void {
  const { def } = zodSchema._zod;
  if (def.type === 'object' && def.catchall === undefined) delete schema.additionalProperties;
  if (schema.minimum === Number.MIN_SAFE_INTEGER) delete schema.minimum;
  if (schema.maximum === Number.MAX_SAFE_INTEGER) delete schema.maximum;
}

function refOf(name: string): string {
  return `#/components/schemas/${name}`;
}
