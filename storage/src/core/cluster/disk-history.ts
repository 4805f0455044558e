import { nodeName } from '@circlet/shared/causality/dot.ts';
import { Reader, Writer } from '@circlet/shared/codec/bytes.ts';
import { bool, type Infer, list, struct } from '@circlet/shared/codec/schema.ts';
import { type Mark, mark } from '@circlet/shared/protocol/node-node/disk-mark.ts';
import { NODES_MAX } from '@circlet/shared/protocol/limits.ts';
import { diskId } from '@circlet/shared/ring/topology.ts';
import type { Store } from '../store/store.ts';

export const HISTORY_RECORD = 'disk_marks';
const SERIES_MAX = 64;

const peerMark = struct({ name: nodeName, disk: diskId, mark });
export type PeerMark = Infer<typeof peerMark>;

const record = struct({
  /** The last mark of each series of this disk, oldest first. */
  own: list(mark, SERIES_MAX),
  /** The disk was found to be an older copy, and its node has not recovered yet. */
  isOlderCopy: bool,
  peers: list(peerMark, NODES_MAX),
});

/** The marks that a disk keeps of itself and of the other members' disks (rule 39). */
export type DiskHistory = Infer<typeof record>;

/** A disk whose record is corrupt lacks every mark, so its node recovers as from an older copy. */
export function readHistory(store: Store): DiskHistory {
  const bytes = store.readDerived(HISTORY_RECORD);
  return bytes === undefined ? { own: [], isOlderCopy: false, peers: [] } : record.read(new Reader(bytes));
}

export function writeHistory(store: Store, history: DiskHistory): void {
  const writer = new Writer();
  record.write(writer, history);
  store.writeMeta(HISTORY_RECORD, writer.finish());
}

/** Returns whether a disk has lost a mark that it once had. A mark from before its oldest series proves nothing. */
export function lacks(own: readonly Mark[], known: Mark): boolean {
  if (known.series < (own[0]?.series ?? 0)) return false;
  return !own.some((last) => isSameSeries(last, known) && last.count >= known.count);
}

/** Adds a mark. A boot never continues the series of another, so a copy cannot catch up with what it has lost. */
export function withNextMark(own: readonly Mark[], boot: string): readonly Mark[] {
  const last = own.at(-1);
  if (last?.boot === boot) return [...own.slice(0, -1), { ...last, count: last.count + 1 }];
  return [...own.slice(1 - SERIES_MAX), firstMarkAfter(last?.series ?? 0, boot)];
}

/** Forgets all series up to that of a lost mark, so that one loss causes one recovery, however late a peer reports it. */
export function afterLoss(own: readonly Mark[], lost: Mark, boot: string): readonly Mark[] {
  return [firstMarkAfter(Math.max(own.at(-1)?.series ?? 0, lost.series), boot)];
}

/** Returns whether a peer's new mark may replace the one held, which may be the only evidence of a loss. */
export function supersedes(offered: Mark, held: Mark, checked: Mark | undefined): boolean {
  return isSameSeries(offered, held) ? offered.count > held.count : isSameMark(held, checked);
}

export function isSameMark(a: Mark, b: Mark | undefined): boolean {
  return b !== undefined && isSameSeries(a, b) && a.count === b.count;
}

function isSameSeries(a: Mark, b: Mark): boolean {
  return a.series === b.series && a.boot === b.boot;
}

function firstMarkAfter(series: number, boot: string): Mark {
  return { series: Math.min(series + 1, Number.MAX_SAFE_INTEGER), boot, count: 0 };
}
