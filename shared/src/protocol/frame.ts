import { DecodeError, type Reader, Writer } from '../codec/bytes.ts';
import { bootId, nodeName } from '../causality/dot.ts';
import { id, optional, type Schema, struct, u8, varint, word } from '../codec/schema.ts';
import type { Address, Role } from '../host/machine.ts';
import { topologyDigest } from '../ring/topology.ts';
import {
  CHECKSUM_BYTES,
  CHECKSUM_TAG,
  checksumMismatch,
  withoutChecksum,
  writeChecksum,
} from './frame-checksum.ts';
import { FRAME_BYTES_MAX, FRAME_MESSAGES_MAX } from './limits.ts';
import {
  type Message,
  MESSAGE_SCHEMAS,
  type MessageSchema,
  type NamedField,
  schemaByTag,
  schemaOf,
} from './message.ts';
import { FIRST_FIELD_TAG } from './tail.ts';
import { PROTOCOL_VERSION } from './version.ts';

/**
 * A frame is the payload of one NATS message: a header, all messages that one commit group produced for one
 * receiver, and a checksum (`frame-checksum.ts`).
 *
 *     version  cluster  sender (role, name, boot)  receiver's boot?  number  epoch  topology digest   (tag length body)*  checksum
 *
 * A body is a message, or a field of a message's tail (`tail.ts`).
 */
export interface FrameHeader {
  /** First 8 bytes of the keyed digest of the cluster id: another cluster, or another secret, does not match. */
  readonly cluster: string;
  readonly role: Role;
  readonly name: string;
  readonly boot: string;
  /**
   * Set when the frame is for one boot of the receiver, so that a frame in flight across a restart is
   * refused.
   */
  readonly toBoot: string | undefined;
  /**
   * 0, 1, 2, ... across all frames of the sender's boot. It identifies duplicates (`host/replay-window.ts`).
   */
  readonly number: number;
  readonly epoch: number;
  readonly topology: string;
}

export interface Frame {
  readonly header: FrameHeader;
  readonly messages: readonly Message[];
}

const fields = {
  cluster: id(8),
  role: word('storage', 'coordinator'),
  name: nodeName,
  boot: bootId,
  toBoot: optional(bootId),
  number: varint,
  epoch: varint,
  topology: topologyDigest,
};
export const frameLayout = `frame v${u8.layout} ${struct(fields).layout} (u8 u32 message)*`;

/** Collects messages for one receiver until the frame is full. */
export class FrameBuilder {
  private readonly writer = new Writer(1024);
  private headerBytes = 0;
  /** Fields count too, because a receiver may take them for messages. */
  private count = 0;

  get isEmpty(): boolean {
    return this.count === 0;
  }

  /** Bytes so far. */
  get size(): number {
    return this.writer.size;
  }

  begin(header: FrameHeader): void {
    this.writer.reset();
    writeHeader(this.writer, header);
    this.headerBytes = this.writer.size;
    this.count = 0;
  }

  /**
   * Returns false, and adds nothing, when the frame has no room for the message. Throws if it could never
   * fit.
   */
  add(message: Message, frameBytesMax = FRAME_BYTES_MAX): boolean {
    const { writer } = this;
    const start = writer.size;
    const { tag, schema, tail } = schemaOf(message.kind);
    let count = this.count + 1;
    try {
      count += writeFields(writer, tail, message, true);
      writeBody(writer, tag, schema, message);
      count += writeFields(writer, tail, message, false);
    } catch (error) {
      // Remove the partial message, so that later messages in this frame can still be decoded.
      writer.truncate(start);
      throw error;
    }
    // The checksum takes room too, and the place of one field.
    if (writer.size + CHECKSUM_BYTES > frameBytesMax || count + 1 > FRAME_MESSAGES_MAX) {
      writer.truncate(start);
      if (start === this.headerBytes) throw new RangeError(`a ${message.kind} message larger than a frame`);
      return false;
    }
    this.count = count;
    return true;
  }

  /** Ends the frame with its checksum, and returns a copy. */
  finish(): Uint8Array {
    writeChecksum(this.writer);
    return this.writer.finish();
  }

  /** Like `finish`, without the copy. The result is valid until the next `begin`. */
  finishBriefly(): Uint8Array {
    writeChecksum(this.writer);
    return this.writer.view();
  }
}

type Values = Record<string, unknown>;

function writeBody(writer: Writer, tag: number, schema: Schema<unknown>, value: unknown): void {
  const start = writer.size;
  writer.u8(tag);
  writer.u32(0);
  schema.write(writer, value);
  writer.setU32(start + 1, writer.size - start - 5);
}

/** Writes the fields that go on one side of the message, and returns their number. */
function writeFields(writer: Writer, tail: readonly NamedField[], message: Values, isAhead: boolean): number {
  let count = 0;
  for (const field of tail) {
    if ((field.isAhead ?? false) !== isAhead || message[field.name] === undefined) continue;
    writeBody(writer, field.tag, field.schema, message[field.name]);
    count++;
  }
  return count;
}

/**
 * Writes field by field: most frames are little more than a header, and a struct's loop costs more than its
 * fields.
 */
function writeHeader(writer: Writer, header: FrameHeader): void {
  writer.u8(PROTOCOL_VERSION);
  fields.cluster.write(writer, header.cluster);
  fields.role.write(writer, header.role);
  fields.name.write(writer, header.name);
  fields.boot.write(writer, header.boot);
  fields.toBoot.write(writer, header.toBoot);
  fields.number.write(writer, header.number);
  fields.epoch.write(writer, header.epoch);
  fields.topology.write(writer, header.topology);
}

/** Reads only the header, and verifies nothing. Throws {@link DecodeError}. */
export function readHeader(reader: Reader): FrameHeader {
  if (reader.u8() !== PROTOCOL_VERSION) throw new DecodeError('unknown protocol version');
  return {
    cluster: fields.cluster.read(reader),
    role: fields.role.read(reader),
    name: fields.name.read(reader),
    boot: fields.boot.read(reader),
    toBoot: fields.toBoot.read(reader),
    number: fields.number.read(reader),
    epoch: fields.epoch.read(reader),
    topology: fields.topology.read(reader),
  };
}

const TAIL_FIELDS = MESSAGE_SCHEMAS.flatMap(({ tail }) => tail);
const FIELD_TAGS = new Set(TAIL_FIELDS.map(({ tag }) => tag));
const AHEAD_FIELDS = new Map(TAIL_FIELDS.filter(({ isAhead }) => isAhead).map((field) => [field.tag, field]));

/**
 * Reads the messages after a header. Throws {@link DecodeError} if any is malformed, so that none is used. Skips
 * unknown messages with their tails, unknown fields, and fields whose message is not in the frame.
 */
function readMessages(reader: Reader): readonly Message[] {
  const messages: Values[] = [];
  /** Of the last message. Undefined if that is unknown. */
  let known: MessageSchema | undefined;
  let ahead: { readonly field: NamedField; readonly value: unknown } | undefined;
  while (reader.left > 0) {
    if (messages.length === FRAME_MESSAGES_MAX) throw new DecodeError('too many messages');
    const tag = reader.u8();
    if (tag === CHECKSUM_TAG) throw checksumMismatch();
    const length = reader.u32();
    if (tag >= FIRST_FIELD_TAG || FIELD_TAGS.has(tag)) {
      const field = AHEAD_FIELDS.get(tag);
      // Read now, even if no message follows: with a damaged length, the field could hide the rest of the frame.
      if (field !== undefined) ahead = { field, value: reader.within(length, field.schema.read) };
      else if (known === undefined) reader.skip(length);
      else readField(known, messages.at(-1) as Values, tag, reader.slice(length));
      continue;
    }
    known = schemaByTag(tag);
    if (known === undefined) {
      reader.skip(length);
    } else {
      const message = reader.within(length, known.schema.read) as Values;
      message['kind'] = known.kind;
      if (ahead !== undefined && known.tail.some(({ tag: own }) => own === ahead?.field.tag))
        message[ahead.field.name] = ahead.value;
      messages.push(message);
    }
    ahead = undefined;
  }
  return messages as Message[];
}

function readField({ tail }: MessageSchema, message: Values, tag: number, body: Reader): void {
  const field = tail.find((each) => each.tag === tag);
  if (field !== undefined) message[field.name] = body.within(body.left, field.schema.read);
}

/** Throws {@link DecodeError} if the frame is damaged or malformed. */
export function decodeFrame(bytes: Uint8Array): Frame {
  if (bytes.length > FRAME_BYTES_MAX) throw new DecodeError('frame too large');
  const reader = withoutChecksum(bytes);
  return { header: readHeader(reader), messages: readMessages(reader) };
}

export function addressOf(header: FrameHeader): Address {
  return { role: header.role, name: header.name, boot: header.boot };
}
