import type { Entry, Locator, ScanLimits, Table } from '@circlet/storage/core/store/store.ts';

export interface Scan {
  readonly table: Table;
  readonly after: Locator | undefined;
  readonly limits: ScanLimits;
  readonly entries: readonly Entry[];
}

/** What one event of a node has done with its store. */
export class StoreUse {
  gets = 0;
  readonly writes: { readonly table: Table; readonly at: Locator }[] = [];
  readonly scans: Scan[] = [];
  /** The keys that it has read from the key index and the index of intents. */
  indexKeys = 0;
  private readonly onRowRead: ((at: Locator) => void) | undefined;

  constructor(onRowRead?: (at: Locator) => void) {
    this.onRowRead = onRowRead;
  }

  addGet(table: Table, at: Locator): void {
    this.gets++;
    if (table === 'rows') this.onRowRead?.(at);
  }

  addScan(scan: Scan): void {
    this.scans.push(scan);
    if (scan.table === 'rows') for (const { at } of scan.entries) this.onRowRead?.(at);
  }
}
