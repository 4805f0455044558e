import type { MessageKind } from '@circlet/shared/protocol/message.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { StorageEvent } from '@circlet/storage/core/effects.ts';
import type { StoreUse } from '../../world/disks/store-use.ts';

/** What the clients and the nodes of a large cluster have seen during some time. */
export class Measurement {
  /** The latencies of the requests that succeeded. */
  readonly ms: number[] = [];
  readonly written: FullKey[] = [];
  /** Requests that got `overloaded`, and those that failed in another way. */
  refused = 0;
  failed = 0;
  /** The rows that scans returned, in all and on each node. */
  scanned = 0;
  readonly scannedBy: Record<string, number> = {};
  /** Reads from a volume that blocked a node's thread. */
  coldReads = 0;
  /** The longest commit group. */
  longestMs = 0;
  /** The messages that nodes received, and the rows in those of the kind `rowsResponse`. */
  readonly messages: Partial<Record<MessageKind, number>> = {};
  pushed = 0;

  get p99(): number {
    return this.quantile(0.99);
  }

  quantile(share: number): number {
    const ms = this.ms.toSorted((a, b) => a - b)[Math.floor(share * (this.ms.length - 1))];
    if (ms === undefined) throw new Error('no request has succeeded');
    return ms;
  }

  addEvent(node: string, event: StorageEvent, { scans }: StoreUse, coldReads: number): void {
    this.coldReads += coldReads;
    for (const { table, entries } of scans) {
      if (table !== 'rows') continue;
      this.scanned += entries.length;
      this.scannedBy[node] = (this.scannedBy[node] ?? 0) + entries.length;
    }
    if (event.kind !== 'message') return;
    const { message } = event;
    this.messages[message.kind] = (this.messages[message.kind] ?? 0) + 1;
    if (message.kind === 'rowsResponse') this.pushed += message.entries.length;
  }
}
