import { PROBLEMS, type ProblemCode } from '@circlet/shared/api/codes.ts';
import type { BatchResult, KeyPage } from '@circlet/shared/api/objects.ts';
import type { ProblemBody } from '@circlet/shared/api/problems.ts';
import type { EmbeddedCluster } from '@circlet/cluster/embedded.ts';
import { type Fault, type FaultProxy, respond } from '@circlet/cluster/testing/fault-proxy.ts';
import { clusterForFile, proxyTo } from '@circlet/cluster/testing/fixtures.ts';
import { VALUE_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import { beforeEach, expect } from 'vitest';

/** A real cluster in memory, shared by the tests of one file. */
export let cluster: EmbeddedCluster;
/** In front of the cluster, and new for each test. */
export let proxy: FaultProxy;
/** Empty, and new for each test. */
export let bucket: string;

/** Sets up the three above for the calling file. The proxy leads to the named listener. */
export async function useCluster(
  listener: 'url' | 'adminUrl' = 'url',
  given?: EmbeddedCluster,
): Promise<void> {
  let tests = 0;
  cluster = given ?? (await clusterForFile());
  beforeEach(async () => {
    bucket = `b${++tests}`;
    proxy = await proxyTo(cluster[listener]);
  });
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

/**
 * Returns the live values of each key, sorted. It reads with `fetch`, so it does not depend on the code under
 * test.
 */
export async function stored(name = bucket): Promise<Map<string, Buffer[]>> {
  const found = new Map<string, Buffer[]>();
  for (let cursor: string | null = ''; cursor !== null;) {
    const query: string = cursor === '' ? '' : `&cursor=${cursor}`;
    const response = await fetch(`${cluster.url}/v1/kv/${encodeURIComponent(name)}?values=1&r=all${query}`);
    const page = (await response.json()) as KeyPage;
    expect(page.complete).toBe(true);
    for (const object of page.objects ?? []) found.set(object.key, liveValues(object));
    ({ cursor } = page);
  }
  return found;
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

/** Gives a key 16 siblings that are just within its limit of 8 MiB. A response holds 15 of them. */
export async function overfill(key: string): Promise<void> {
  for (let i = 0; i < 16; i++) {
    const body = Buffer.alloc(VALUE_BYTES_MAX - 100, i);
    const response = await fetch(`${cluster.url}/v1/kv/${bucket}/${key}?w=all`, { method: 'PUT', body });
    expect(response.status).toBe(204);
  }
}
