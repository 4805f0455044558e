import type { CircletError, NodeInfo, ReadResult, Sibling } from '@circlet/client/index.ts';

/** Reads the results of `@circlet/client` in the terms that the commands and `CircletClient` were released with. */

/** Returns the value of a key that has exactly one. */
export function onlyValue({
  siblings,
  omitted,
}: Pick<ReadResult, 'siblings' | 'omitted'>): Sibling | undefined {
  return siblings.length === 1 && omitted === 0 ? siblings[0] : undefined;
}

/** Returns a string as UTF-8, or a view of the bytes. */
export function bufferOf(bytes: Uint8Array | string): Buffer {
  if (typeof bytes === 'string') return Buffer.from(bytes);
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

/**
 * Returns the node's status, with `unready` for a node that responds but is not ready. The cluster reports
 * that as `suspect`.
 */
export function statusOf({ status, ready }: NodeInfo): string {
  return ready === false && status === 'suspect' ? 'unready' : status;
}

/**
 * Maps the client's error codes to those that scripts expect in the report and the errors file of an import.
 */
export function codeOf({ code, outcome }: CircletError): string {
  if (code === 'no_response') return outcome === undefined ? 'unreachable' : 'lost_answer';
  return code === 'unexpected_response' ? 'unexpected_answer' : code;
}

/**
 * How often a command reads and writes a key to replace all its siblings. A key has at most 1,280 and a context
 * covers about 400, so four rounds suffice unless other clients keep adding some.
 */
export const SIBLING_ROUNDS_MAX = 8;
