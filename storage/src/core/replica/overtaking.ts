import { isReplicaRequest, keysOf, type Message } from '@circlet/shared/protocol/message.ts';
import { positionOf, prefixOf } from '@circlet/shared/ring/position.ts';

/**
 * Chooses the messages that a node may handle while one commit is not durable yet (rule 20): reads of keys
 * that the commit did not write. Apart from its key's row and hint, a reply shows only meta records, and a
 * commit that writes one of those is synced at once.
 */
export class Overtaking {
  /** The ring prefixes of the unsynced entries, and of the writes that wait for the sync. */
  private readonly busy: Set<number>;
  /** The read that the last waiting `allowance` is for. The two must be handled together. */
  private reservedReadId: number | undefined;
  private isTopologyWaiting = false;

  constructor(unsyncedPrefixes: readonly number[]) {
    this.busy = new Set(unsyncedPrefixes);
  }

  /** Must be asked about every queued message, in order of arrival. */
  allows(message: Message): boolean {
    if (message.kind === 'read') {
      if (this.isTopologyWaiting || message.id === this.reservedReadId) return false;
      return !this.busy.has(prefixOf(positionOf(message.key)));
    }
    // A read that passed a write of its key would be stale, and cause a needless read repair.
    if (isReplicaRequest(message))
      for (const key of keysOf(message)) this.busy.add(prefixOf(positionOf(key)));
    else if (message.kind === 'allowance') this.reservedReadId = message.readId;
    else if (message.kind === 'topologyResponse') this.isTopologyWaiting = true;
    return false;
  }
}
