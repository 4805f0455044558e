import { DecodeError, fromLatin1, Reader, Writer } from '@circlet/shared/codec/bytes.ts';
import { type Infer, list, struct, u32, varint } from '@circlet/shared/codec/schema.ts';
import { crc32 } from '@circlet/shared/hash/crc32.ts';
import { type ChangePosition, ORIGIN } from '@circlet/shared/protocol/coordinator-node/changes.ts';
import type { Store } from '../store/store.ts';
import { hasStampMark, setStampMark } from '../store/trees-record.ts';

/**
 * Numbers the row writes of one disk, and judges positions among them.
 *
 *     stamp = number of the life * 2^36 + writes in that life
 *
 * A life is a boot that writes. It is recorded in the transaction of its first write, so no later write needs a
 * record, and no boot issues a stamp that an earlier one has committed.
 */
export class Stamps {
  private readonly store: Store;
  private readonly lifeId: number;
  private saved: Saved;
  /** The last stamp issued. Until this boot begins a life, it is the last that the previous life could have had. */
  private last: number;
  private hasMark: boolean;
  /** All positions so far are outdated, and the store does not say so yet. */
  private hasUnsavedLoss: boolean;

  constructor(store: Store, boot: string) {
    this.store = store;
    this.lifeId = crc32(fromLatin1(boot));
    const loaded = load(store);
    // Rows then keep stamps from before the numbers began again. A scan reports them needlessly, which is harmless.
    const isWornOut = (loaded.lives.at(-1)?.number ?? 0) >= LIFE_NUMBER_MAX;
    this.saved = isWornOut ? NOTHING_SAVED : loaded;
    this.last = ((this.saved.lives.at(-1)?.number ?? 0) + 1) * STAMPS_PER_LIFE - 1;
    this.hasMark = hasStampMark(store);
    this.hasUnsavedLoss = store.mayHaveLostCommits || isWornOut || (loaded.lives.length > 0 && !this.hasMark);
  }

  /** Returns the stamp for a row write of the current cycle. */
  next(): number {
    while (this.isLifeOver || this.hasUnsavedLoss) this.save();
    return ++this.last;
  }

  /** Makes sure that {@link present} will stay valid after a restart. Returns false if a full disk prevents that. */
  prepare(): boolean {
    if (this.saved.lives.length > 0 && !this.hasUnsavedLoss) return true;
    if (!this.store.readOnly) this.save();
    return !this.store.readOnly;
  }

  get present(): ChangePosition {
    return this.positionAt(this.last);
  }

  /** The stamp must be one of a recorded life. */
  positionAt(stamp: number): ChangePosition {
    const number = Math.floor(stamp / STAMPS_PER_LIFE);
    return { life: this.saved.lives.findLast((life) => life.number === number)?.id ?? ORIGIN.life, stamp };
  }

  /** Whether this disk gave the position, and has kept track of all changes since. */
  isKnown({ life, stamp }: ChangePosition): boolean {
    if (stamp < this.saved.lostBelow || stamp > this.last) return false;
    const number = Math.floor(stamp / STAMPS_PER_LIFE);
    return (
      stamp === ORIGIN.stamp || this.saved.lives.some((each) => each.number === number && each.id === life)
    );
  }

  /** The highest stamp of a row that a reap round has removed. A scan from below it could miss a delete. */
  get floor(): number {
    return this.saved.floor;
  }

  raiseFloor(stamp: number): void {
    // A row of an earlier release has stamp 0, and a scan from the origin would have reported it.
    const floor = Math.max(1, Math.min(stamp, this.last));
    if (floor <= this.saved.floor) return;
    this.saved = { ...this.saved, floor };
    this.save();
  }

  /** Outdates every position given so far. On a full disk, {@link prepare} or the next write records that. */
  outdateAll(): void {
    this.hasUnsavedLoss = true;
    this.prepare();
  }

  private get isLifeOver(): boolean {
    return (this.last + 1) % STAMPS_PER_LIFE === 0;
  }

  private save(): void {
    if (this.isLifeOver) {
      const life = { number: ++this.last / STAMPS_PER_LIFE, id: this.lifeId };
      this.saved = { ...this.saved, lives: [...this.saved.lives.slice(1 - LIVES_MAX), life] };
    }
    if (this.hasUnsavedLoss) this.saved = { ...this.saved, lostBelow: ++this.last };
    if (!this.hasMark) setStampMark(this.store);
    this.hasMark = true;
    this.hasUnsavedLoss = false;
    const writer = new Writer();
    record.write(writer, this.saved);
    this.store.writeMeta(RECORD, writer.finish());
  }
}

/** Without a readable record, no earlier position is of a known life. */
function load(store: Store): Saved {
  const bytes = store.readDerived(RECORD);
  try {
    return bytes === undefined ? NOTHING_SAVED : record.read(new Reader(bytes));
  } catch (error) {
    // A later release may have saved another format.
    if (!(error instanceof DecodeError)) throw error;
    return NOTHING_SAVED;
  }
}

/** A boot that writes more than this begins another life. */
const STAMPS_PER_LIFE = 2 ** 36;
/** Keeps stamps below 2^53, with room for the lives of one boot. */
const LIFE_NUMBER_MAX = 2 ** 17 - 2 ** 10;
const LIVES_MAX = 64;

const RECORD = 'stamps';
const record = struct({
  lives: list(struct({ number: varint, id: u32 }), LIVES_MAX),
  floor: varint,
  /** Positions below this stamp are outdated, whatever the journal holds. */
  lostBelow: varint,
});
type Saved = Infer<typeof record>;
const NOTHING_SAVED: Saved = { lives: [], floor: 0, lostBelow: 0 };
