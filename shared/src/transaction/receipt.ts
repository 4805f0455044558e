import { type Occasion, type OperationResult, runOperation } from '../atomic/operation.ts';
import {
  findReceipt,
  type Receipt,
  RECEIPT_BYTES,
  RECEIPTS_MAX,
  sortedTimes,
  withReceipt,
} from '../atomic/receipts.ts';
import type { RegisterValue } from '../atomic/register.ts';
import type { Propose } from '../protocol/coordinator-node/atomic.ts';
import type { OperationRefusal } from '../protocol/coordinator-node/transaction-step.ts';
import { TRANSACTION_KEYS_MAX } from './limits.ts';

/**
 * Gives the primary a receipt with these fields (rule 53). It is made as that of a delete would be, so it has the format,
 * the lifetime and the limits that every release knows. If the key is full, the result has no receipt.
 */
export function record(
  value: RegisterValue,
  request: Propose,
  occasion: Occasion,
  fields: Partial<Receipt>,
): OperationResult {
  const result = runOperation(value, { ...request, ...UNCONDITIONAL_DELETE }, occasion);
  if (result.receipt === undefined) return { ...result, value };
  const receipt = { ...result.receipt, ...fields };
  const receipts = withReceipt(result.value.receipts, receipt, -Infinity);
  return { ...result, receipt, value: { ...value, clockMs: result.value.clockMs, receipts } };
}

const UNCONDITIONAL_DELETE = { action: 'delete', condition: 'none', ifRevision: undefined } as const;

/** Returns how many receipts a commit with so many counters adds to the primary, or else when it will have room. */
export function roomForCommit(
  value: RegisterValue,
  request: Propose,
  occasion: Occasion,
  counters: number,
): { readonly added: number } | { readonly fullForMs: number | undefined } {
  const { receipts, clockMs } = value;
  const writers = Array.from({ length: Math.max(1, counters) }, (_, i) => writerAt(occasion, i));
  const added = writers.filter((writer) => findReceipt(receipts, writer) === undefined).length;
  const countMax = request.writer === undefined ? RECEIPTS_MAX.lane : RECEIPTS_MAX.numbered;
  const excess = added === 0 ? 0 : receipts.length / RECEIPT_BYTES + added - countMax;
  const first = record(value, request, occasion, {});
  if (excess <= 0) return first.verdict === 'history_full' ? { fullForMs: first.detail } : { added };
  const lastToEndMs = sortedTimes(receipts)[excess - 1] ?? clockMs;
  return { fullForMs: Math.max(first.detail ?? 0, lastToEndMs + occasion.receiptMs - clockMs) };
}

/** A receipt has room for one counter. Each further one gets a copy of it, under a writer derived from its position. */
export function withCounters(
  receipts: Uint8Array,
  receipt: Receipt,
  counters: readonly number[],
): Uint8Array {
  return counters.reduce(
    (all, counter, i) =>
      i === 0 ? all : withReceipt(all, { ...receipt, writer: writerAt(receipt, i), counter }, -Infinity),
    receipts,
  );
}

export function counterAt(receipts: Uint8Array, receipt: Receipt, position: number): number | undefined {
  return findReceipt(receipts, writerAt(receipt, position))?.counter;
}

/** Writers are hashes, so this one is no likelier to be in use than any other. */
function writerAt({ writer }: Pick<Receipt, 'writer'>, position: number): string {
  return String.fromCharCode(writer.charCodeAt(0) ^ position) + writer.slice(1);
}

export function fieldsOfRefusal({ index, verdict, detail, tag }: OperationRefusal): Partial<Receipt> {
  const fields = { refusal: verdict, counter: detail * TRANSACTION_KEYS_MAX + index };
  return tag === undefined ? { ...fields, existed: false } : { ...fields, existed: true, tag };
}

export function refusalIn({ refusal, counter = 0, existed, tag }: Receipt): OperationRefusal | undefined {
  if (refusal === undefined) return undefined;
  return {
    index: counter % TRANSACTION_KEYS_MAX,
    verdict: refusal,
    detail: Math.floor(counter / TRANSACTION_KEYS_MAX),
    tag: existed ? tag : undefined,
  };
}
