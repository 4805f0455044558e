import type { Entry, Locator, ScanLimits, Table } from '@circlet/storage/core/store/store.ts';

export interface Scan {
  readonly table: Table;
  readonly after: Locator | undefined;
  readonly limits: ScanLimits;
  readonly entries: readonly Entry[];
}

/** What one event of a node has done with its store. */
export class StoreUse {
  readonly gets: { readonly table: Table; readonly at: Locator }[] = [];
  readonly writes: { readonly table: Table; readonly at: Locator }[] = [];
  readonly scans: Scan[] = [];
  /** The keys that it has read from the key index and the index of intents. */
  indexKeys = 0;
}
