import { actorId, type Actor, bootId } from '@circlet/shared/causality/dot.ts';
import type { KeyState, WriteIds } from '@circlet/shared/causality/key-state.ts';
import {
  SINGLE_ATTEMPT_MASK_BYTES_MAX,
  type SingleAttemptMask,
  singleAttemptMask,
} from '@circlet/shared/causality/single-attempt-mask.ts';
import { decodeState, encodeWithDigest } from '@circlet/shared/causality/state-codec.ts';
import { DecodeError, latin1, Reader, Writer } from '@circlet/shared/codec/bytes.ts';
import { binary, list } from '@circlet/shared/codec/schema.ts';
import type { SipKey } from '@circlet/shared/hash/siphash.ts';
import { REPLICAS_MAX } from '@circlet/shared/protocol/limits.ts';
import { diskId } from '@circlet/shared/ring/topology.ts';

/**
 * A replica's row: the key state, which converges and is hashed, behind what is this replica's own business and is
 * neither. The digest is kept beside the state so that a read needs to decode nothing.
 *
 *     version  suspect since?  changed in  owed slots  covered by  hinted at  own actor, last counter  sole mask  digest  |  state
 */
export interface Row {
  readonly state: Uint8Array;
  /** 16 bytes as a binary string. */
  readonly digest: string;
  /** The actor that this replica last minted with, and the last counter it issued (law 3). */
  readonly own: { readonly actor: Actor; readonly last: number } | undefined;
  readonly singleAttempt: SingleAttemptMask;
  /**
   * Set when the row failed its checksum and has not been made whole from all other owners since: the first write after
   * that, on the monotonic clock of one life of the process.
   */
  readonly suspectSince: { readonly boot: string; readonly monoMs: number } | undefined;
  /**
   * The epoch in which it was last written: by it a row is known to be as it was when a reap round began, and whoever covers a
   * hint has said so in that epoch. In another one he may have dropped what he kept, and be given it again.
   */
  readonly changedIn: number;
  /** For a hint: the slots of the vnode that are still owed this state, one bit each. 0 for an owner's row. */
  readonly owed: number;
  /**
   * For a hint: disks that cover this very state already. A slot that moves has two nodes, and is owed until both do
   * (protocol.md, rule 10).
   */
  readonly covered: readonly string[];
  /** For a hint: wall clock when the first write in it was taken, milliseconds since 1970. */
  readonly hintedAtMs: number;
}

/** Stores that have another are refused by their format. */
const VERSION = 4;
const singleAttempt = binary(SINGLE_ATTEMPT_MASK_BYTES_MAX);
const disks = list(diskId, REPLICAS_MAX);

const writer = new Writer(4096);

export function encodeRow(row: Row): Uint8Array {
  writer.reset();
  writer.u8(VERSION);
  writer.u8(row.suspectSince === undefined ? 0 : 1);
  if (row.suspectSince !== undefined) {
    bootId.write(writer, row.suspectSince.boot);
    writer.varint(row.suspectSince.monoMs);
  }
  writer.varint(row.changedIn);
  writer.u8(row.owed);
  disks.write(writer, row.covered);
  writer.varint(row.hintedAtMs);
  writer.u8(row.own === undefined ? 0 : 1);
  if (row.own !== undefined) {
    actorId.write(writer, row.own.actor);
    writer.varint(row.own.last);
  }
  singleAttempt.write(writer, row.singleAttempt);
  writer.latin1(row.digest);
  writer.bytes(row.state);
  return writer.finish();
}

/** Throws {@link DecodeError}: the store's checksum held, so a bad row is a bug or a newer version's. */
export function decodeRow(bytes: Uint8Array): Row {
  const reader = new Reader(bytes);
  if (reader.u8() !== VERSION) throw new DecodeError('unknown row version');
  const suspectSince = reader.u8() === 0 ? undefined : { boot: bootId.read(reader), monoMs: reader.varint() };
  const changedIn = reader.varint();
  const owed = reader.u8();
  const covered = disks.read(reader);
  const hintedAtMs = reader.varint();
  const own = reader.u8() === 0 ? undefined : { actor: actorId.read(reader), last: reader.varint() };
  const mask = singleAttempt.read(reader);
  const digest = reader.latin1(16);
  const state = reader.bytes(reader.left);
  return { state, digest, own, singleAttempt: mask, suspectSince, changedIn, owed, covered, hintedAtMs };
}

export function stateOf(row: Row): KeyState {
  return decodeState(row.state);
}

/** The encoded form of a state with everything that is derived from it. */
export function seal(
  key: SipKey,
  state: KeyState,
  known: WriteIds,
): Pick<Row, 'state' | 'digest' | 'singleAttempt'> {
  const { bytes, digest } = encodeWithDigest(key, state);
  return { state: bytes, digest: latin1(digest), singleAttempt: singleAttemptMask(state, known) };
}
