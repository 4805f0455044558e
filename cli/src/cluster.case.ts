import { PROBLEMS, type ProblemCode } from '@circlet/api/codes.ts';
import type { BatchResult, KeyPage } from '@circlet/api/objects.ts';
import type { ProblemBody } from '@circlet/api/problems.ts';
import { type ClusterOptions, startCluster, type TestCluster } from '@circlet/cluster/testing.ts';
import { afterAll, afterEach, beforeAll, beforeEach, expect } from 'vitest';
import { type Fault, FaultProxy, respond } from './proxy.case.ts';

/** A real cluster in memory, shared by the tests of one file. */
export let cluster: TestCluster;
/** In front of the cluster, and new for each test. */
export let proxy: FaultProxy;
/** Empty, and new for each test. */
export let bucket: string;

/** Sets up the three above for the calling file. The proxy leads to the named listener. */
export function useCluster(listener: 'url' | 'adminUrl' = 'url', options: ClusterOptions = {}): void {
  let tests = 0;
  beforeAll(async () => {
    cluster = await startCluster(options);
  });
  beforeEach(async () => {
    bucket = `b${++tests}`;
    proxy = await FaultProxy.start(cluster[listener]);
  });
  afterEach(async () => await proxy[Symbol.asyncDispose]());
  afterAll(async () => await cluster.stop());
}

/** Responds in place of the cluster with a problem that a test cannot provoke at a chosen request. */
export function problem(
  code: ProblemCode,
  fields: Partial<ProblemBody> = {},
  headers: Readonly<Record<string, string>> = {},
): Fault {
  const body = problemBody(code, fields);
  return respond(body.status, body, { 'content-type': 'application/problem+json', ...headers });
}

export function problemBody(code: ProblemCode, fields: Partial<ProblemBody> = {}): ProblemBody {
  const { status, title } = PROBLEMS[code];
  return {
    type: `urn:circlet:problem:${code}`,
    title,
    status,
    code,
    detail: `${title}.`,
    traceId: 'feed',
    ...fields,
  };
}

/** The live values of each key, sorted. Read with `fetch`, so that it does not depend on the code under test. */
export async function stored(name = bucket): Promise<Map<string, Buffer[]>> {
  const response = await fetch(`${cluster.url}/v1/kv/${encodeURIComponent(name)}?values=1&r=all`);
  const page = (await response.json()) as KeyPage;
  expect(page).toMatchObject({ cursor: null, complete: true });
  return new Map((page.objects ?? []).map((object) => [object.key, liveValues(object)]));
}

function liveValues(object: BatchResult): Buffer[] {
  expect(object.siblingsOmitted).toBeUndefined();
  const parts: readonly { deleted?: boolean; valueBase64?: string | undefined }[] = object.siblings ?? [
    object,
  ];
  return parts
    .flatMap(({ deleted, valueBase64 = '' }) =>
      deleted === true ? [] : [Buffer.from(valueBase64, 'base64')],
    )
    .toSorted((a, b) => a.compare(b));
}

export async function values(key: string): Promise<Buffer[]> {
  return (await stored()).get(key) ?? [];
}

export async function texts(key: string): Promise<string[]> {
  return (await values(key)).map(String);
}

/** How many values the bucket holds. A write without a context that was stored twice counts twice. */
export async function valueCount(): Promise<number> {
  return [...(await stored()).values()].flat().length;
}

export const VALUE_BYTES_MAX = 512 * 1024;

/** Gives a key 16 siblings that are just within its limit of 8 MiB. A response holds 15 of them. */
export async function overfill(key: string): Promise<void> {
  for (let i = 0; i < 16; i++) {
    const body = Buffer.alloc(VALUE_BYTES_MAX - 100, i);
    const response = await fetch(`${cluster.url}/v1/kv/${bucket}/${key}?w=all`, { method: 'PUT', body });
    expect(response.status).toBe(204);
  }
}
