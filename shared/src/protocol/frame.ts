import { DecodeError, Reader, Writer } from '../codec/bytes.ts';
import { bootId, nodeName } from '../causality/dot.ts';
import { id, optional, struct, u8, varint, word } from '../codec/schema.ts';
import type { Address, Role } from '../host/machine.ts';
import { topologyDigest } from '../ring/topology.ts';
import { FRAME_BYTES_MAX, FRAME_MESSAGES_MAX } from './limits.ts';
import { type Message, type MessageKind, schemaByTag, schemaOf } from './message.ts';
import { PROTOCOL_VERSION } from './version.ts';

/**
 * A frame is the payload of one NATS message: a header, which is checked first, then all messages that one
 * commit group produced for one receiver.
 *
 *     version  cluster  sender (role, name, boot)  receiver's boot?  number  epoch  topology digest   (tag length message)*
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
    if (this.count === FRAME_MESSAGES_MAX) return false;
    const start = this.writer.size;
    const { tag, schema } = schemaOf(message.kind);
    this.writer.u8(tag);
    this.writer.u32(0);
    try {
      schema.write(this.writer, message);
    } catch (error) {
      // Remove the partial message, so that later messages in this frame can still be decoded.
      this.writer.truncate(start);
      throw error;
    }
    if (this.writer.size > frameBytesMax) {
      this.writer.truncate(start);
      if (start === this.headerBytes) throw new RangeError(`a ${message.kind} message larger than a frame`);
      return false;
    }
    this.writer.setU32(start + 1, this.writer.size - start - 5);
    this.count++;
    return true;
  }

  finish(): Uint8Array {
    return this.writer.finish();
  }

  /** Returns the frame without a copy. It is valid until the next `begin`. */
  view(): Uint8Array {
    return this.writer.view();
  }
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

/** Reads only the header, so that it can be checked before the messages. Throws {@link DecodeError}. */
export function readHeader(reader: Reader): FrameHeader {
  if (reader.left > FRAME_BYTES_MAX) throw new DecodeError('frame too large');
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

/**
 * Reads the messages after a header. Throws {@link DecodeError} if any is malformed, so that none is used.
 */
export function readMessages(reader: Reader): readonly Message[] {
  const messages: Message[] = [];
  while (reader.left > 0) {
    if (messages.length === FRAME_MESSAGES_MAX) throw new DecodeError('too many messages');
    const known = schemaByTag(reader.u8());
    const length = reader.u32();
    if (known === undefined) {
      reader.slice(length);
      continue;
    }
    const message = reader.within(length, known.schema.read) as { kind?: MessageKind };
    message.kind = known.kind;
    messages.push(message as Message);
  }
  return messages;
}

export function decodeFrame(bytes: Uint8Array): Frame {
  const reader = new Reader(bytes);
  return { header: readHeader(reader), messages: readMessages(reader) };
}

export function addressOf(header: FrameHeader): Address {
  return { role: header.role, name: header.name, boot: header.boot };
}
