import assert from 'node:assert/strict';
import { TTL_SECONDS_MAX } from '@circlet/shared/protocol/limits.ts';

/** The keys of every fixture. They are written and read with plain HTTP, which every release understands. */

export const BUCKET = 'sample';
export const SETTINGS = { bucket: 'settings', properties: { reconcile: 'lww', r: 1 } };

const TEXT = 'text/plain';
const JSON_TYPE = 'application/json';

export interface Value {
  readonly type: string;
  /** One character for each byte. */
  readonly bytes: string;
  readonly source?: string;
  /** After the longest TTL, ten years. A fixture must be recorded again by then. */
  readonly expires?: true;
}

/** A key's values, which are siblings if there are several. A key without any has been deleted. */
type Keys = Readonly<Record<string, readonly Value[]>>;

export const ORDINARY: Keys = {
  json: [{ type: JSON_TYPE, bytes: '{"city":"Bern"}', source: 'census' }],
  binary: [{ type: 'image/png', bytes: '\x89PNG\0\xff' }],
  empty: [{ type: TEXT, bytes: '' }],
  large: [{ type: TEXT, bytes: 'circlet '.repeat(10_000) }],
  'a/日本語 %2F': [{ type: TEXT, bytes: 'odd name' }],
  siblings: ['one', 'three', 'two'].map((bytes) => ({ type: TEXT, bytes })),
  expiring: [{ type: TEXT, bytes: 'for ten years', expires: true }],
  deleted: [],
};

export const ATOMIC: Keys = {
  counter: [{ type: JSON_TYPE, bytes: '7' }],
  lease: [{ type: TEXT, bytes: 'ada', source: 'leader', expires: true }],
  released: [],
};

export type Kind = 'kv' | 'atomic';

/** What a cluster says about a key. */
export interface Answer {
  readonly values: readonly Value[];
  readonly etag: string | null;
  readonly lastModified: string | null;
  readonly revision: string | null;
  readonly context: string | null;
  /** In milliseconds, and only as exact as the TTL in the response. */
  readonly expiresAt: number | null;
}

export type Answers = Readonly<Record<string, Answer>>;

/** What a release said about its data, in `answers.json`. */
export interface Recorded {
  readonly kv: Answers;
  readonly atomic: Answers;
  /** How many transfers it had acknowledged before the backup and the store were taken. */
  readonly transfers: { readonly backup: number; readonly store: number };
}

/** Sends a request, and throws unless it succeeds. */
export async function send(url: string, init: RequestInit): Promise<Response> {
  const response = await fetch(url, init);
  const text = await response.text();
  assert.ok(response.ok, `${init.method} ${url}: ${response.status} ${text}`);
  return response;
}

export const urlOf = (url: string, kind: Kind, key: string, bucket = BUCKET): string =>
  `${url}/v1/${kind}/${bucket}/${encodeURIComponent(key)}`;

export async function writeKeys(url: string, kind: Kind, keys: Keys): Promise<void> {
  for (const [key, values] of Object.entries(keys)) {
    const target = urlOf(url, kind, key) + (kind === 'kv' ? '?w=all' : '');
    for (const { type, bytes, source, expires } of values) {
      const headers = {
        'content-type': type,
        ...(source !== undefined && { 'circlet-meta-source': source }),
        ...(expires && { 'circlet-ttl': String(TTL_SECONDS_MAX) }),
      };
      await send(target, { method: 'PUT', headers, body: Buffer.from(bytes, 'latin1') });
    }
    if (values.length > 0) continue;
    const context = (await send(target, { method: 'PUT', body: 'x' })).headers.get('circlet-context');
    await send(target, { method: 'DELETE', headers: context === null ? {} : { 'circlet-context': context } });
  }
}

export async function readKeys(url: string, kind: Kind, keys: object): Promise<Answers> {
  const answers: Record<string, Answer> = {};
  for (const key of Object.keys(keys))
    answers[key] = await read(urlOf(url, kind, key) + (kind === 'kv' ? '?r=all' : ''));
  return answers;
}

async function read(url: string): Promise<Answer> {
  const response = await fetch(url, { headers: { accept: JSON_TYPE } });
  const { headers } = response;
  const ttl = headers.get('circlet-ttl');
  return {
    values: await valuesIn(response),
    etag: headers.get('etag'),
    lastModified: headers.get('last-modified'),
    revision: headers.get('circlet-revision'),
    context: headers.get('circlet-context'),
    expiresAt: ttl === null ? null : Date.now() + Number(ttl) * 1000,
  };
}

async function valuesIn(response: Response): Promise<readonly Value[]> {
  const { status, headers, url } = response;
  const bytes = Buffer.from(await response.arrayBuffer()).toString('latin1');
  if (status === 404) return [];
  if (status === 300) {
    const { siblings } = JSON.parse(bytes) as { siblings: { contentType: string; valueBase64: string }[] };
    return siblings
      .map(({ contentType, valueBase64 }) => ({ type: contentType, bytes: atob(valueBase64) }))
      .toSorted((a, b) => a.bytes.localeCompare(b.bytes));
  }
  assert.equal(status, 200, `GET ${url}: ${status} ${bytes}`);
  const source = headers.get('circlet-meta-source');
  const extras = {
    ...(source !== null && { source }),
    ...(headers.has('circlet-ttl') && { expires: true as const }),
  };
  return [{ type: headers.get('content-type') ?? '', bytes, ...extras }];
}

export const ACCOUNTS = ['debit', 'credit'] as const;

/** Moves 1 from the first account to the second, in one transaction. */
export async function transfer(url: string): Promise<void> {
  const operations = ACCOUNTS.map((key, i) => ({
    op: 'patch',
    bucket: 'bank',
    key,
    operations: [{ op: 'increment', path: [], by: i === 0 ? -1 : 1 }],
  }));
  const headers = { 'content-type': JSON_TYPE };
  await send(`${url}/v1/transaction?timeout=20000`, {
    method: 'POST',
    headers,
    body: JSON.stringify({ operations }),
  });
}
