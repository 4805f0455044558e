/** A lookup that misses the caches reads one block, which can lie in two pages of 4 KiB. */
const PAGES_PER_LOOKUP = 2;
/** Scans and compactions read a table in order, and the kernel then reads ahead. A cold scan took 5.6 pages in each read. */
const PAGES_PER_READ_AHEAD = 5;

/**
 * Estimates the read operations that RocksDB has caused on the volume. The system counts only pages, so each page counts as an
 * operation as far as lookups can explain it, and the others count as read in order.
 */
export class DiskReads {
  private operations = 0;
  private last = { pages: 0, lookups: 0 };

  /** Takes the running totals of pages and lookups, and returns that of the operations. */
  count(pages: number, lookups: number): number {
    const added = pages - this.last.pages;
    const scattered = Math.min(added, PAGES_PER_LOOKUP * (lookups - this.last.lookups));
    this.last = { pages, lookups };
    return (this.operations += scattered + (added - scattered) / PAGES_PER_READ_AHEAD);
  }
}
