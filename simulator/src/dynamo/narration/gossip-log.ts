import { must } from '@circlet/shared/assert.ts';
import type { MessageOf } from '@circlet/shared/protocol/message.ts';
import type { Liveness } from '@circlet/shared/swim/member.ts';
import type { Frame } from '../../world/tap.ts';
import type { Narrator } from './narrator.ts';

type Swim = MessageOf<'swim'>;

interface Sent {
  readonly from: string;
  readonly to: string;
  readonly message: Swim;
  readonly isLost: boolean;
}

/** Nodes gossip all the time and in random order. This follows one chain of causes through their messages. */
export class GossipLog {
  private readonly narrator: Narrator;
  /** What has been sent since the last message that was printed. */
  private readonly sent: Sent[] = [];

  /** Drops the gossip for which `loses` returns true. */
  constructor(narrator: Narrator, loses: (frame: Frame, message: Swim) => boolean) {
    this.narrator = narrator;
    narrator.story.world.tap(
      {
        where: (message, frame) => {
          if (message.kind !== 'swim') return false;
          const isLost = loses(frame, message);
          this.sent.push({ from: frame.from, to: frame.to, message, isLost });
          return isLost;
        },
      },
      'drop',
    );
  }

  /** Runs until the next such step of a probe, and prints it. */
  showStep(from: string, to: string, step: Swim['step']): void {
    const { message, isLost } = this.next(from, to, (sent) => sent.message.step === step);
    const words = {
      ping: 'are you there?',
      ack: 'yes',
      pingRequest: `ping ${message.target.map((node) => this.narrator.wording.name(node)).join()} for me`,
      pingReport: message.reached ? 'it answered' : 'it did not answer',
    };
    this.narrator.arrow(from, to, step, words[step] + (isLost ? ' (lost)' : ''));
  }

  /** Runs until any message brings this news along, and prints the news. */
  showNews(from: string, to: string, about: string, status: Liveness): void {
    const newsIn = ({ message }: Sent) =>
      message.updates.find((update) => update.name === about && update.status === status);
    const carrier = this.next(from, to, (sent) => !sent.isLost && newsIn(sent) !== undefined);
    const text = `${this.narrator.wording.name(about)} is ${status}, in incarnation ${newsIn(carrier)?.incarnation}`;
    this.narrator.arrow(from, to, '(news)', text);
  }

  /** Runs until the sender has raised its incarnation, and prints that. */
  showRefutation(from: string, to: string): void {
    const { message } = this.next(from, to, (sent) => !sent.isLost && sent.message.incarnation > 0);
    this.narrator.arrow(from, to, '(news)', `my incarnation is ${message.incarnation}`);
  }

  private next(from: string, to: string, matches: (sent: Sent) => boolean): Sent {
    const find = () => this.sent.find((sent) => sent.from === from && sent.to === to && matches(sent));
    this.narrator.story.world.until(() => find() !== undefined, 60_000);
    const found = must(find(), `${from} sends the expected gossip to ${to}`);
    this.sent.splice(0, this.sent.indexOf(found) + 1);
    return found;
  }
}
