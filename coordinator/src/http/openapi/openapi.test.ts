import { PROBLEMS } from '@circlet/shared/api/codes.ts';
import { describe, expect, it } from 'vitest';
import * as z from 'zod';
import { testApp } from '../../../testing/app.ts';
import { OPERATION_DOCS } from './openapi-operations.ts';
import { openApiDocument } from './openapi.ts';
import { objectParams, queryRulesFor } from '../parse/quorum-params.ts';
import { type RouteId, ROUTES } from '../routes.ts';

const parameterSchema = z.object({
  name: z.string(),
  in: z.enum(['path', 'query', 'header']),
  required: z.boolean(),
  schema: z.looseObject({}),
});
const operationSchema = z.object({
  operationId: z.string(),
  summary: z.string(),
  security: z.array(z.unknown()).optional(),
  parameters: z.array(parameterSchema),
  responses: z.record(
    z.string().regex(/^[1-5]\d\d$/),
    z.object({ description: z.string().min(1), content: z.looseObject({}).optional() }),
  ),
});
const documentSchema = z.object({
  openapi: z.literal('3.1.0'),
  info: z.object({ title: z.string(), version: z.string() }),
  security: z.array(z.unknown()),
  paths: z.record(
    z.string().startsWith('/'),
    z.partialRecord(z.enum(['get', 'head', 'put', 'patch', 'post', 'delete']), operationSchema),
  ),
  components: z.object({ schemas: z.record(z.string(), z.looseObject({})) }),
});

const document = documentSchema.parse(openApiDocument(3, '1.2.3'));
const operations = Object.entries(document.paths).flatMap(([path, item]) =>
  Object.entries(item).map(([method, operation]) => ({
    path,
    method,
    operation: operationSchema.parse(operation),
  })),
);

function docOf(operationId: string) {
  const id: RouteId | undefined = ROUTES.find((route) => route.id === operationId)?.id;
  return OPERATION_DOCS[id ?? 'live'];
}

function refsIn(value: unknown): string[] {
  if (typeof value !== 'object' || value === null) return [];
  return Object.entries(value).flatMap(([name, each]) => (name === '$ref' ? [String(each)] : refsIn(each)));
}

/** Returns values that a schema accepts, and some that it rejects. */
function samplesOf(schema: unknown): {
  accepted: readonly (string | number)[];
  rejected: readonly (string | number)[];
} {
  const listed = z.object({ enum: z.array(z.string()) }).safeParse(schema);
  if (listed.success) return { accepted: listed.data.enum, rejected: ['nonsense', 'QUORUM', '8'] };
  const preset = z.object({ default: z.string() }).safeParse(schema);
  if (preset.success) return { accepted: [preset.data.default, ''], rejected: ['nonsense'] };
  const { minimum, maximum } = z.object({ minimum: z.number(), maximum: z.number() }).parse(schema);
  return { accepted: [minimum, maximum], rejected: ['nonsense', minimum - 1, maximum + 1] };
}

describe('the OpenAPI document', () => {
  it('GET /openapi.json returns the generated document, the same each time', async () => {
    const { app } = testApp();
    const first = await (await app.request('/openapi.json')).text();
    expect(JSON.parse(first)).toEqual(openApiDocument(3, '1.2.3'));
    expect(await (await app.request('/openapi.json')).text()).toBe(first);
  });

  it('the OpenAPI document describes exactly the routes of the app', () => {
    expect(operations.map(({ path, method }) => `${method.toUpperCase()} ${path}`).toSorted()).toEqual(
      ROUTES.map(({ method, path }) => `${method} ${path}`).toSorted(),
    );
  });

  it('every reference in the OpenAPI document resolves', () => {
    const refs = refsIn(document);
    expect(refs.length).toBeGreaterThan(10);
    for (const ref of refs) {
      const name = /^#\/components\/schemas\/(\w+)$/.exec(ref)?.[1] ?? '';
      expect(Object.keys(document.components.schemas)).toContain(name);
    }
    expect(refsIn(document.components).length).toBeGreaterThan(0);
  });

  it('each OpenAPI operation has a unique id and declares its path parameters', () => {
    expect(new Set(operations.map(({ operation }) => operation.operationId)).size).toBe(operations.length);
    for (const { path, operation } of operations) {
      const declared = operation.parameters.filter((each) => each.in === 'path');
      expect(declared.map(({ name }) => `{${name}}`)).toEqual(path.match(/\{\w+\}/g) ?? []);
      expect(declared.every(({ required }) => required)).toBe(true);
    }
  });

  it('the OpenAPI document requires a bearer token, and lists 401 and 403, on exactly the protected routes', () => {
    for (const { path, operation } of operations) {
      const isOpen = path.startsWith('/healthz/') || path === '/openapi.json';
      const statuses = Object.keys(operation.responses).filter((status) => /^40[13]$/.test(status));
      expect([path, operation.security ?? document.security, statuses]).toEqual(
        isOpen ? [path, [], []] : [path, [{ bearer: [] }], ['401', '403']],
      );
    }
  });

  it('the OpenAPI document has no wildcard header name, which a generated client would send literally', () => {
    expect(JSON.stringify(document)).not.toContain('-*"');
  });

  it('no request header in the OpenAPI document gets the warning of an unknown one', async () => {
    const all = operations.flatMap(({ operation }) => operation.parameters);
    const names = all.filter((each) => each.in === 'header').map(({ name }) => name);
    const headers = Object.fromEntries([...names, 'Circlet-Meta-A'].map((name) => [name, '1']));
    const response = await testApp().app.request('/v1/access', { headers });
    expect(response.status).toBe(200);
    expect(response.headers.get('circlet-warning')).toBeNull();
  });

  it('the OpenAPI document lists each problem code under its status', () => {
    for (const { method, operation } of operations) {
      const { problems } = docOf(operation.operationId);
      for (const code of problems) {
        const response = operation.responses[`${PROBLEMS[code].status}`];
        expect(response?.description).toContain(code);
        expect(Object.keys(response?.content ?? {})).toEqual(
          method === 'head' ? [] : ['application/problem+json'],
        );
      }
    }
  });
});

describe('query parameters in the OpenAPI document', () => {
  it('the documented query parameters are those of the validating schema', () => {
    for (const { operation } of operations) {
      const { query } = docOf(operation.operationId);
      const names = operation.parameters.filter((each) => each.in === 'query').map(({ name }) => name);
      expect(names).toEqual(query === undefined ? [] : Object.keys(queryRulesFor(3)[query].shape));
    }
  });

  it('the API accepts the documented query values, and refuses nonsense', () => {
    const shown =
      operations.find(({ operation }) => operation.operationId === 'getObject')?.operation.parameters ?? [];
    for (const { name, schema } of shown.filter((each) => each.in === 'query')) {
      const { accepted, rejected } = samplesOf(schema);
      expect(accepted.length).toBeGreaterThan(0);
      for (const value of accepted) expect(() => objectParams(`${name}=${value}`, 3)).not.toThrow();
      for (const value of rejected)
        expect(() => objectParams(`${name}=${value}`, 3)).toThrow('invalid_parameter');
    }
  });

  it('the documented quorum values depend on N', () => {
    expect(JSON.stringify(openApiDocument(5, ''))).toContain('"5"');
    expect(JSON.stringify(openApiDocument(3, ''))).not.toContain('"5"');
    expect(JSON.stringify(document.components.schemas['BucketProperties'])).toContain('"maximum":3}');
  });
});
