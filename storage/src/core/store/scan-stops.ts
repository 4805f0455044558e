import { compareBytes } from '@circlet/shared/codec/bytes.ts';
import { bytes, type Infer, list, struct, varint } from '@circlet/shared/codec/schema.ts';
import { FULL_KEY_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import { type Locator, RING_END, type ScanLimits, type ScanResult, type Table } from './store.ts';

/** The two tables are in ring order, and the key index is in the order of its keys. */
export type Scanned = Table | 'keys';

interface Stop {
  readonly at: Locator;
  /** The size of the deleted entries for which it stands. */
  readonly bytes: number;
}

/** A scan ends at the stop at which it has passed this much. */
const SCAN_BYTES = 512 * 1024;
const STOPS_PER_SCAN = 8;
/** Beyond this many stops in a table, neighbours are joined, and a scan passes more. */
const STOPS_MAX = 8_192;

/**
 * Bounds the deleted entries that one scan passes over. RocksDB keeps them until a compaction, and a scan steps over them
 * one by one: finding the last of 100,000 hints would block the node for 60 ms. Its library cannot limit that.
 *
 * So after every 64 KiB of deletes, the store remembers the deleted entry as a stop. The stops are a sample, which is
 * dense wherever the deletes were. A scan ends at the eighth stop ahead, even if it has found nothing, and its caller goes
 * on from there later. A stop that is outdated or missing changes only how far a scan gets.
 */
export class ScanStops {
  /** Grows with every change. */
  version = 0;
  private readonly scanBytes: number;
  private readonly stops: Record<Scanned, Stop[]>;
  private readonly unsampled = { rows: 0, hints: 0, keys: 0 };
  /** What each stop stands for since the list was last too long. */
  private readonly joinedBytes = { rows: 0, hints: 0, keys: 0 };

  constructor(saved: SavedStops = { rows: [], hints: [], keys: [] }, scanBytes = SCAN_BYTES) {
    this.stops = { rows: [...saved.rows], hints: [...saved.hints], keys: [...saved.keys] };
    this.scanBytes = scanBytes;
  }

  get saved(): SavedStops {
    const { rows, hints, keys } = this.stops;
    return { rows: [...rows], hints: [...hints], keys: [...keys] };
  }

  onDelete(table: Scanned, { prefix, key }: Locator, size: number): void {
    const stops = this.stops[table];
    this.unsampled[table] += size;
    if (this.unsampled[table] < Math.max(this.scanBytes / STOPS_PER_SCAN, this.joinedBytes[table])) return;
    const at = { prefix, key: Uint8Array.from(key) };
    const isAfter = (other: Locator) =>
      table === 'keys' ? compareBytes(other.key, key) > 0 : other.prefix > prefix;
    stops.splice(firstIndex(stops, isAfter), 0, { at, bytes: this.unsampled[table] });
    this.unsampled[table] = 0;
    this.version++;
    if (stops.length > STOPS_MAX) this.halve(table);
  }

  private halve(table: Scanned): void {
    const total = this.stops[table].reduce((sum, stop) => sum + stop.bytes, 0);
    this.joinedBytes[table] = (2 * total) / STOPS_MAX;
    let passed = 0;
    this.stops[table] = this.stops[table].flatMap((stop) => {
      passed += stop.bytes;
      if (passed < this.joinedBytes[table]) return [];
      const joined = { at: stop.at, bytes: passed };
      passed = 0;
      return joined;
    });
  }

  /** Forgets these stops, because their deleted entries have left the files. */
  forget(purged: SavedStops): void {
    for (const table of ['rows', 'hints', 'keys'] as const) {
      const gone = new Set(purged[table]);
      this.stops[table] = this.stops[table].filter((stop) => !gone.has(stop));
      if (this.stops[table].length < STOPS_MAX / 8) this.joinedBytes[table] = 0;
    }
    this.version++;
  }

  /** Runs `scan` up to the stop at which it must end, if there is one. */
  scanWithin(
    table: Table,
    after: Locator | undefined,
    limits: ScanLimits,
    scan: (limits: ScanLimits) => ScanResult,
  ): ScanResult {
    const stops = this.stops[table];
    const from = firstIndex(stops, ({ prefix }) => prefix > (after?.prefix ?? -1));
    const stoppedAt = this.stopFrom(stops, from, 1);
    if (stoppedAt === undefined || stoppedAt.prefix + 1 >= (limits.end ?? RING_END)) return scan(limits);
    const found = scan({ ...limits, end: stoppedAt.prefix + 1 });
    if (!found.isAll) return found;
    const entries = found.entries.filter(
      ({ at }) => at.prefix < stoppedAt.prefix || compareBytes(at.key, stoppedAt.key) <= 0,
    );
    return { entries, isAll: false, stoppedAt };
  }

  /** See `Store.stopInKeys`. */
  inKeys(from: Uint8Array, end: Uint8Array, reverse: boolean): Uint8Array | undefined {
    const stops = this.stops.keys;
    const key = reverse
      ? this.stopFrom(stops, firstIndex(stops, (at) => compareBytes(at.key, end) >= 0) - 1, -1)?.key
      : this.stopFrom(
          stops,
          firstIndex(stops, (at) => compareBytes(at.key, from) > 0),
          1,
        )?.key;
    return key !== undefined && compareBytes(from, key) < 0 && compareBytes(key, end) < 0 ? key : undefined;
  }

  private stopFrom(stops: readonly Stop[], first: number, step: 1 | -1): Locator | undefined {
    let passed = 0;
    for (let i = first, stop = stops[i]; stop !== undefined; i += step, stop = stops[i]) {
      passed += stop.bytes;
      if (passed >= this.scanBytes) return stop.at;
    }
    return undefined;
  }
}

function firstIndex(stops: readonly Stop[], isReached: (at: Locator) => boolean): number {
  let [low, high] = [0, stops.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    const stop = stops[middle];
    if (stop === undefined || isReached(stop.at)) high = middle;
    else low = middle + 1;
  }
  return low;
}

const savedStop = struct({ at: struct({ prefix: varint, key: bytes(FULL_KEY_BYTES_MAX) }), bytes: varint });
const savedList = list(savedStop, STOPS_MAX);
export const savedStops = struct({ rows: savedList, hints: savedList, keys: savedList });
export type SavedStops = Infer<typeof savedStops>;
