import { DecodeError } from '../codec/bytes.ts';
import { decodeFrame, type Frame, type FrameHeader } from '../protocol/frame.ts';
import { type Channel, mayPublishOn } from '../protocol/subjects.ts';
import type { LogEvent } from './machine.ts';
import type { Identity } from './outbox.ts';
import type { Clock } from './ports.ts';
import { ReplayWindow } from './replay-window.ts';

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
      // Nothing in a frame counts before it is verified. A damaged number would make the sender's next frames look old.
      const frame = decodeFrame(bytes);
      const { header, messages } = frame;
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
      if (channel === 'discover' && messages.some(({ kind }) => kind !== 'topologyRequest'))
        return this.refuse('wrong_conversation', header);
      return frame;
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
