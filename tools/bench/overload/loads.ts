import { BATCH_BYTES_MAX, VALUE_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import { type Client, expectStatus } from '../runner/load.ts';
import { requestOf } from './connection.ts';

/** The requests that many clients send repeatedly. All are within the documented limits. */
export interface Load {
  readonly name: string;
  readonly clients: number;
  /** The nth request. */
  readonly request: (n: number) => readonly Buffer[];
  /** Goodput is counted in response bytes, because a batch or a page can succeed in part. Otherwise in requests. */
  readonly countsBytes?: true;
  /** Each client sends one request and does not read the response. */
  readonly isStalled?: true;
}

const LARGEST = Buffer.alloc(VALUE_BYTES_MAX, 7);
const MEDIUM = LARGEST.subarray(0, 64 * 1024);
/** About the largest value that is still handled as a small one. */
const MODEST = LARGEST.subarray(0, 15 * 1024);
const SMALL = LARGEST.subarray(0, 256);
const KEYS = 64;
const SIBLING_KEYS = 3;
/** The most values of the maximum size that one key can hold. */
const SIBLINGS = 15;

/** Stores what the loads read. */
export async function fill(http: Client): Promise<void> {
  const put = async (path: string, value: Buffer) =>
    expectStatus(await http.request(0, 'PUT', `/v1/kv/${path}?w=all&timeout=30000`, value), 204);
  for (let n = 0; n < KEYS; n++) {
    await put(`largest/${n}`, LARGEST);
    await put(`medium/${n}`, MEDIUM);
    await put(`modest/${n}`, MODEST);
    await put(`small/${n}`, SMALL);
  }
  for (let n = 0; n < SIBLING_KEYS * SIBLINGS; n++) await put(`siblings/${n % SIBLING_KEYS}`, LARGEST);
}

const gets = (bucket: string, keys: number) => (n: number) =>
  requestOf('GET', `/v1/kv/${bucket}/${n % keys}`);

let written = 0;
const puts = (value: Buffer) => () => requestOf('PUT', `/v1/kv/new/${written++}`, value);

const batchOf = (operations: readonly object[]) =>
  requestOf('POST', '/v1/batch', Buffer.from(JSON.stringify({ operations })));

function batchGets(bucket: string, count: number): Load['request'] {
  const keys = Array.from({ length: count }, (_, n) => `${n % KEYS}`);
  const request = batchOf(keys.map((key) => ({ op: 'get', bucket, key })));
  return () => request;
}

/** Keeps keys and values in separate buffers, so that each batch has new keys without copying the values. */
function batchPuts(): Load['request'] {
  const value = Buffer.from(LARGEST.toString('base64'));
  const count = Math.floor(BATCH_BYTES_MAX / (value.length + 100));
  return () => {
    const pieces = Array.from({ length: count }, (_, n) => [
      Buffer.from(
        `${n === 0 ? '{"operations":[' : '"},'}{"op":"put","bucket":"new","key":"${written++}","valueBase64":"`,
      ),
      value,
    ]).flat();
    pieces.push(Buffer.from('"}]}'));
    const length = pieces.reduce((sum, piece) => sum + piece.length, 0);
    const head = `POST /v1/batch HTTP/1.1\r\nHost: localhost\r\nContent-Length: ${length}\r\n\r\n`;
    return [Buffer.from(head), ...pieces];
  };
}

function mixed(...requests: readonly Load['request'][]): Load['request'] {
  return (n) => requests[n % requests.length]?.(Math.floor(n / requests.length)) ?? [];
}

const listing = () => requestOf('GET', '/v1/kv/largest?values=1');

export const LOADS: readonly Load[] = [
  { name: 'get-512k', clients: 1_000, request: gets('largest', KEYS) },
  { name: 'get-64k', clients: 2_000, request: gets('medium', KEYS) },
  { name: 'get-15k', clients: 2_000, request: gets('modest', KEYS) },
  { name: 'get-siblings', clients: 1_000, request: gets('siblings', SIBLING_KEYS) },
  { name: 'put-512k', clients: 1_000, request: puts(LARGEST) },
  {
    name: 'put-siblings',
    clients: 1_000,
    request: (n) => requestOf('PUT', `/v1/kv/siblings/${n % SIBLING_KEYS}`, SMALL),
  },
  { name: 'put-15k', clients: 2_000, request: puts(MODEST) },
  { name: 'batch-get-512k', clients: 256, request: batchGets('largest', 32), countsBytes: true },
  { name: 'batch-get-15k', clients: 1_000, request: batchGets('modest', 256), countsBytes: true },
  { name: 'batch-put-512k', clients: 256, request: batchPuts() },
  { name: 'list-512k', clients: 256, request: listing, countsBytes: true },
  { name: 'stalled', clients: 256, request: gets('siblings', SIBLING_KEYS), isStalled: true },
  {
    name: 'mixed',
    clients: 1_000,
    request: mixed(
      gets('largest', KEYS),
      puts(LARGEST),
      gets('siblings', SIBLING_KEYS),
      batchGets('largest', 32),
      batchPuts(),
      listing,
    ),
  },
  { name: 'get-256', clients: 1_000, request: gets('small', KEYS) },
  { name: 'put-256', clients: 1_000, request: puts(SMALL) },
  { name: 'put-buckets', clients: 1_000, request: () => requestOf('PUT', `/v1/kv/b${written++}/key`, SMALL) },
  { name: 'connections', clients: 4_000, request: puts(SMALL) },
];
