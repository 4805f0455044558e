import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { Locator } from '../core/store/store.ts';
import { POOL_THREADS, type RowLoader } from '../engines/durable/row-prefetch.ts';
import { isSharedMark } from './first-pieces.ts';
import { boundKey, pieceKey } from './keys.ts';
import { furtherKeys, lengthOf } from './pieces.ts';
import type { RocksStore } from './rocks-store.ts';

/** Two of Node's threads stay free, for the sync of the WAL and for a purge. */
const LOADS_MAX = Math.max(1, POOL_THREADS - 2);

/** Reads rows in Node's thread pool, so that the node's thread finds their blocks in RocksDB's cache. */
export class RocksRowLoader implements RowLoader {
  private readonly store: RocksStore;
  private readonly queued: (() => void)[] = [];
  private running = 0;

  constructor(store: RocksStore) {
    this.store = store;
  }

  /** The library tells only by beginning a read. If the row is cached, that ends at once. */
  isCached(): boolean {
    return false;
  }

  async load(prefix: number, _isWrite: boolean, key: FullKey): Promise<void> {
    if (this.running < LOADS_MAX) this.running++;
    else await new Promise<void>((start) => this.queued.push(start));
    try {
      await this.read({ prefix, key });
    } catch {
      // The store reports the error when it reads the row itself.
    }
    const next = this.queued.shift();
    if (next === undefined) this.running--;
    else next();
  }

  private async read(at: Locator): Promise<void> {
    const { database } = this.store;
    let [first] = await database.load([boundKey('rows', at.prefix)]);
    if (first !== undefined && isSharedMark(first.length))
      [first] = await database.load([pieceKey('rows', at)]);
    const further = first === undefined ? [] : furtherKeys('rows', at, lengthOf(first));
    if (further.length > 0) await database.load(further);
  }
}
