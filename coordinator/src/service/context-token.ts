import { type Context, contextSchema } from '@circlet/shared/causality/context.ts';
import { DecodeError, latin1, Reader, Writer } from '@circlet/shared/codec/bytes.ts';
import { type SipKey, siphash } from '@circlet/shared/hash/siphash.ts';
import { FULL_KEY_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import { Refused } from './problems.ts';

/**
 * A context token is the opaque form of a causal context that clients hold. It is valid for one key of one
 * cluster.
 *
 *    version  key id  context  MAC          as base64url
 *
 * The MAC is SipHash-2-4-128 under the named context key over (cluster, full key, version, key id, context).
 * It is verified before the context is decoded, because a forged context could make replicas drop values that
 * no client has read. An unknown key id is an error too, never an empty context (rule 18).
 */
export interface ContextTokenOptions {
  readonly clusterId: string;
  readonly contextKeys: ReadonlyMap<string, SipKey>;
  /** The id of the key that signs new tokens. The other keys still verify. */
  readonly signWith: string;
}

export type InvalidContextReason = 'malformed' | 'unknown_key' | 'forged';

const VERSION = 2;
const MAC_BYTES = 16;
/** 12 KiB as base64url, which keeps a request's headers below the 16 KiB that servers accept. */
export const TOKEN_BYTES_MAX = 9 * 1024;
const TOKEN_CHARS_MAX = Math.ceil((TOKEN_BYTES_MAX * 4) / 3);
/** The lengths of the cluster id and the key in the MAC input. */
const LENGTHS_BYTES_MAX = 4;
/** The least that one sibling adds to a context: a write id and a flag. */
const SEEN_WRITE_BYTES = 17;

/** Issues and verifies context tokens. */
export class ContextTokens {
  private readonly options: ContextTokenOptions;
  private readonly signKey: SipKey;
  private readonly writer = new Writer(2048);
  /** Holds the MAC input followed by the MAC, so that a token needs no buffer of its own. */
  private readonly scratch: Buffer;

  constructor(options: ContextTokenOptions) {
    const signKey = options.contextKeys.get(options.signWith);
    if (signKey === undefined) throw new RangeError('the signing key is not among the context keys');
    this.options = options;
    this.signKey = signKey;
    this.scratch = Buffer.alloc(
      options.clusterId.length + FULL_KEY_BYTES_MAX + LENGTHS_BYTES_MAX + TOKEN_BYTES_MAX,
    );
  }

  /**
   * Returns undefined if the token is too large for a header. No context is safer than a silently shortened
   * one.
   */
  issue(key: FullKey, context: Context): string | undefined {
    if (context.writes.length * SEEN_WRITE_BYTES > TOKEN_BYTES_MAX) return undefined;
    const { writer, scratch } = this;
    const start = this.startMacInput(key);
    writer.u8(VERSION);
    writer.u8(this.options.signWith.length);
    writer.latin1(this.options.signWith);
    contextSchema.write(writer, context);
    if (writer.size - start + MAC_BYTES > TOKEN_BYTES_MAX) return undefined;
    scratch.set(writer.view());
    scratch.set(siphash(this.signKey, scratch, 0, writer.size), writer.size);
    return scratch.toString('base64url', start, writer.size + MAC_BYTES);
  }

  /** Verifies and decodes a token. Throws {@link Refused} unless this cluster issued it for this key. */
  accept(key: FullKey, text: string): Context {
    if (text.length > TOKEN_CHARS_MAX) throw invalidContext('malformed');
    const { scratch } = this;
    const start = this.startMacInput(key);
    scratch.set(this.writer.view());
    const end = start + scratch.write(text, start, 'base64url');
    // Buffer's decoder skips invalid characters and ignores spare bits, so accept only the canonical
    // encoding.
    if (scratch.toString('base64url', start, end) !== text) throw invalidContext('malformed');
    const macAt = end - MAC_BYTES;
    if (macAt < start + 2 || scratch[start] !== VERSION) throw invalidContext('malformed');
    const contextAt = start + 2 + scratch.readUInt8(start + 1);
    if (contextAt > macAt) throw invalidContext('malformed');
    const macKey = this.options.contextKeys.get(latin1(scratch, start + 2, contextAt));
    if (macKey === undefined) throw invalidContext('unknown_key');
    if (!hasMacAt(scratch, macAt, siphash(macKey, scratch, 0, macAt))) throw invalidContext('forged');
    return decodeContext(scratch, contextAt, macAt);
  }

  /**
   * Starts the MAC input with the cluster id and the key, and returns the offset at which the token itself
   * begins.
   */
  private startMacInput(key: FullKey): number {
    const { writer } = this;
    writer.reset();
    writer.u8(this.options.clusterId.length);
    writer.latin1(this.options.clusterId);
    writer.varint(key.length);
    writer.bytes(key);
    return writer.size;
  }
}

/** Compares in constant time. `timingSafeEqual` would need a view and a native buffer for each token. */
function hasMacAt(bytes: Uint8Array, at: number, mac: Uint8Array): boolean {
  let difference = 0;
  for (let i = 0; i < MAC_BYTES; i++) difference |= (bytes[at + i] as number) ^ (mac[i] as number);
  return difference === 0;
}

function decodeContext(token: Uint8Array, start: number, end: number): Context {
  const reader = new Reader(token, start, end);
  try {
    const context = contextSchema.read(reader);
    reader.finish();
    return context;
  } catch (error) {
    // The MAC is valid, so a Circlet version with another layout issued this token.
    if (error instanceof DecodeError) throw invalidContext('malformed');
    throw error;
  }
}

const DETAILS: Record<InvalidContextReason, string> = {
  malformed:
    'Circlet-Context is malformed or truncated. Send exactly the value that a GET or PUT of this key returned.',
  unknown_key:
    'Circlet-Context was signed with a key that this cluster no longer has. Read the key again to get a new context.',
  forged:
    'Circlet-Context was modified, or was issued for another key or by another cluster. Send exactly the value that a GET or PUT of this key returned.',
};

function invalidContext(reason: InvalidContextReason): Refused {
  return new Refused({ code: 'invalid_context', reason, detail: DETAILS[reason] });
}
