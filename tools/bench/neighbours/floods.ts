import { randomInt } from 'node:crypto';

export type Request = readonly [method: 'GET' | 'PUT' | 'POST' | 'PATCH', path: string, body?: Buffer];

export interface Flood {
  readonly clients: number;
  /** Returns the request that each client repeats. */
  readonly next: () => Request;
}

export const VALUE = Buffer.alloc(256, 'x');
const LARGE_VALUE = Buffer.alloc(256 * 1024, 'x');
const INCREMENT = [{ op: 'increment', path: [] }];

export const newKey = (): string => `k${randomInt(1e12)}`;
const bodyOf = (operations: readonly unknown[]): Buffer => Buffer.from(JSON.stringify({ operations }));
const puts = (length: number): readonly object[] =>
  Array.from({ length }, () => ({
    op: 'put',
    bucket: 'busy',
    key: newKey(),
    valueBase64: VALUE.toString('base64'),
  }));
const order = (): Buffer =>
  bodyOf([...puts(3), { op: 'patch', bucket: 'busy', key: 'item', operations: INCREMENT }]);

/** The listings need the keys of the floods before them. */
export const FLOODS: Readonly<Record<string, Flood>> = {
  puts: { clients: 256, next: () => ['PUT', `/v1/kv/busy/${newKey()}`, VALUE] },
  batches: { clients: 32, next: () => ['POST', '/v1/batch', bodyOf(puts(256))] },
  listings: { clients: 64, next: () => ['GET', '/v1/kv/busy?limit=1000&values=1'] },
  'many-buckets': { clients: 256, next: () => ['PUT', `/v1/kv/busy-${randomInt(1_000)}/${newKey()}`, VALUE] },
  'one-counter': { clients: 600, next: () => ['PATCH', '/v1/atomic/busy/counter', bodyOf(INCREMENT)] },
  'one-key': { clients: 600, next: () => ['PUT', '/v1/kv/busy/one?replace=1', VALUE] },
  'one-item': { clients: 600, next: () => ['POST', '/v1/transaction', order()] },
  transactions: { clients: 100, next: () => ['POST', '/v1/transaction', bodyOf(puts(12))] },
  'large-values': {
    clients: 64,
    next: () => ['PUT', `/v1/kv/large/${randomInt(256)}?replace=1`, LARGE_VALUE],
  },
};
