import type { ChangeStatus } from '@circlet/shared/api/changes.ts';
import {
  CircletError,
  connect,
  type NodeInfo,
  type RawClient,
  type RawGetOptions,
  type ReadResult,
  type Sibling,
} from '@circlet/client/index.ts';

/** `@circlet/client` as the process tests use it. */
const clients = new Map<string, RawClient>();

/** A client of one coordinator. It never retries, so a test sees every failure. A write resolves only for a 204. */
export function clientAt(url: string | undefined, token?: string): RawClient {
  const id = `${url} ${token}`;
  const client = clients.get(id) ?? connect({ url: url ?? [], token, retry: false }).raw;
  clients.set(id, client);
  return client;
}

/** The error of a call, or undefined when it succeeds. */
export async function failureOf(call: Promise<unknown>): Promise<CircletError | undefined> {
  try {
    await call;
    return undefined;
  } catch (error) {
    if (error instanceof CircletError) return error;
    throw error;
  }
}

const text = ({ value }: Sibling): string => Buffer.from(value).toString();

/** The live values of a key. */
export function textsOf({ siblings }: ReadResult): string[] {
  return siblings.filter(({ deleted }) => !deleted).map(text);
}

/** Throws unless the key has exactly one version, as in a 200. */
export function textOf({ siblings }: ReadResult): string {
  const [only] = siblings;
  if (only === undefined || siblings.length > 1)
    throw new Error(`the key has ${siblings.length} versions, not one`);
  return text(only);
}

export async function textAt(
  url: string | undefined,
  bucket: string,
  key: string,
  options?: RawGetOptions,
): Promise<string> {
  return textOf(await clientAt(url).get(bucket, key, options));
}

export function nodes(url: string | undefined): Promise<NodeInfo[]> {
  return clientAt(url).nodes();
}

/** The owners of a key in order, then its fallbacks. */
export async function preferenceList(url: string, bucket: string, key: string): Promise<readonly string[]> {
  return (await clientAt(url).locate(bucket, key)).preferenceList.map(({ node }) => node);
}

/** The membership change that is under way. */
export async function changeStatus(adminUrl: string | undefined): Promise<ChangeStatus> {
  const { body } = await clientAt(adminUrl).request({ path: '/v1/changes' });
  return JSON.parse(Buffer.from(body).toString()) as ChangeStatus;
}

const numbers = (from: number, to: number): number[] => Array.from({ length: to - from }, (_, i) => from + i);

/** Writes `value <i>` to key `k<i>` of bucket b with w=all, for i from `from` up to `count`. */
export async function putValues(url: string, count: number, from = 0): Promise<void> {
  const puts = numbers(from, count).map((i) => ({
    op: 'put' as const,
    bucket: 'b',
    key: `k${i}`,
    value: `value ${i}`,
  }));
  // This client retries, because a busy machine answers some of the puts with 429.
  for (const result of await connect({ url }).raw.batch(puts, { w: 'all' }))
    if (result instanceof CircletError) throw result;
}

/** Throws unless the first `count` keys still have the values of `putValues`. */
export async function checkValues(url: string, count: number): Promise<void> {
  const gets = numbers(0, count).map((i) => ({ op: 'get' as const, bucket: 'b', key: `k${i}` }));
  for (const [i, result] of (await clientAt(url).batch(gets)).entries()) {
    if (result instanceof CircletError) throw result;
    if (textOf(result) !== `value ${i}`) throw new Error(`k${i} is read as ${textOf(result)}`);
  }
}
