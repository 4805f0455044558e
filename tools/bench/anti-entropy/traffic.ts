import { Writer } from '@circlet/shared/codec/bytes.ts';
import { type Message, type MessageKind, schemaOf } from '@circlet/shared/protocol/message.ts';
import { isAntiEntropyMessage } from './messages.ts';
import type { ReceivedFrame } from './pair.ts';

/** The traffic in both directions. */
export interface TrafficCounts {
  readonly messages: number;
  readonly frames: number;
  /** The size of the frames, including their headers. */
  readonly bytes: number;
  readonly states: number;
  /** The size of the messages, by kind. The rest of `bytes` is frame headers. */
  readonly bytesOf: Readonly<Partial<Record<MessageKind, number>>>;
}

export class Traffic implements TrafficCounts {
  messages = 0;
  frames = 0;
  bytes = 0;
  states = 0;
  readonly bytesOf: Partial<Record<MessageKind, number>> = {};

  count({ bytes, messages }: ReceivedFrame): void {
    this.frames++;
    this.bytes += bytes;
    for (const message of messages.filter(isAntiEntropyMessage)) {
      this.messages++;
      this.bytesOf[message.kind] = (this.bytesOf[message.kind] ?? 0) + sizeOf(message);
      if (message.kind === 'rowsResponse') this.states += message.entries.length;
    }
  }

  snapshot(): TrafficCounts {
    const { messages, frames, bytes, states, bytesOf } = this;
    return { messages, frames, bytes, states, bytesOf: { ...bytesOf } };
  }
}

const writer = new Writer();
/** The tag and the length that precede each message in a frame. */
const TAG_BYTES = 5;

function sizeOf(message: Message): number {
  writer.reset();
  schemaOf(message.kind).schema.write(writer, message);
  return TAG_BYTES + writer.size;
}
