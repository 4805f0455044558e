import { messageOf } from './message-event.ts';
import type { PendingSync } from './ports.ts';

/**
 * A commit group whose commit is still being synced. Its effects wait for the sync, and so does every later
 * event, except the messages that may overtake it.
 */
export class HeldGroup {
  readonly sync: PendingSync;
  /** Performs the group's effects. Undefined once the group's machine has been discarded. */
  release: (() => void) | undefined;
  /** How many events at the front of the inbox are known to wait for the sync. */
  waiting = 0;
  private readonly overtakenUntilMs: number;

  constructor(sync: PendingSync, beganMs: number, release: () => void) {
    this.sync = sync;
    this.release = release;
    this.overtakenUntilMs = beganMs + OVERTAKEN_MS_MAX;
  }

  /** Removes the events that may overtake from `inbox`, and returns them. */
  takeOvertaking<Event>(inbox: Event[], monoMs: number): Event[] {
    const taken: Event[] = [];
    if (this.release !== undefined && monoMs < this.overtakenUntilMs) {
      for (const event of inbox.splice(this.waiting)) {
        const message = messageOf(event);
        if (message !== undefined && this.sync.mayOvertake(message)) taken.push(event);
        else inbox.push(event);
      }
    }
    this.waiting = inbox.length;
    return taken;
  }
}

/**
 * A node whose disk hangs must fall silent, so that coordinators turn to other nodes. Replies to reads would
 * make it look healthy while its writes time out.
 */
const OVERTAKEN_MS_MAX = 100;
