import { CircletError } from '../src/index.ts';

export const QUICK_RETRY = { baseDelayMs: 1, maxDelayMs: 4 };

let buckets = 0;
export const newBucket = (): string => `bucket-${buckets++}`;

export const textOf = (bytes: Uint8Array): string => new TextDecoder().decode(bytes);

export async function failureOf(call: Promise<unknown>): Promise<CircletError> {
  const error = await call.then(
    () => new Error('the call succeeded'),
    (thrown: unknown) => thrown,
  );
  if (error instanceof CircletError) return error;
  throw error;
}

export async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const list: T[] = [];
  for await (const item of items) list.push(item);
  return list;
}

export const union = (lists: number[][]): number[] => [...new Set(lists.flat())].toSorted((a, b) => a - b);
export const range = (length: number): number[] => Array.from({ length }, (_, i) => i);
