import { DecodeError, Reader } from '../codec/bytes.ts';
import { type FrameHeader, readHeader, readMessages } from '../protocol/frame.ts';
import type { Message } from '../protocol/message.ts';
import { type Channel, mayPublishOn } from '../protocol/subjects.ts';
import type { LogEvent } from './machine.ts';
import type { Identity } from './outbox.ts';
import type { Clock } from './ports.ts';
import { ReplayWindow } from './replay-window.ts';

interface Frame {
  readonly header: FrameHeader;
  readonly messages: readonly Message[];
}

/** Decodes frames, and keeps out those that are damaged, duplicates or not meant for this process. */
export class FrameGate {
  private readonly clock: Clock;
  private readonly log: (entry: LogEvent) => void;
  private readonly replayWindow = new ReplayWindow();

  constructor(clock: Clock, log: (entry: LogEvent) => void) {
    this.clock = clock;
    this.log = log;
  }

  open(bytes: Uint8Array, channel: Channel | undefined, self: Identity): Frame | undefined {
    try {
      const reader = new Reader(bytes);
      const header = readHeader(reader);
      if (header.cluster !== self.clusterMark) return this.refuse('wrong_cluster', header);
      // One role's credential must not be able to impersonate the other role.
      if (channel !== undefined && !mayPublishOn(header.role, channel))
        return this.refuse('wrong_role', header);
      // The frame is for an earlier boot. A storage node responds to those; a coordinator has no use for such
      // replies.
      if (header.toBoot !== undefined && header.toBoot !== self.boot && self.role === 'coordinator')
        return undefined;
      const { monoMs } = this.clock.now();
      if (this.replayWindow.isFull(header.boot, monoMs)) return this.refuse('too_many_senders', header);
      if (!this.replayWindow.isFirst(header.boot, header.number, monoMs)) return undefined;
      const messages = readMessages(reader);
      if (channel === 'discover' && messages.some(({ kind }) => kind !== 'topologyRequest'))
        return this.refuse('wrong_conversation', header);
      return { header, messages };
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      return this.refuse(error.message);
    }
  }

  private refuse(reason: string, header?: FrameHeader): undefined {
    this.log(badFrame(reason, header));
  }
}

export function badFrame(reason: string, header?: FrameHeader): LogEvent {
  const fields = header === undefined ? { reason } : { reason, role: header.role, name: header.name };
  return { level: 'warn', event: 'bad_frame', fields };
}
