import type { DiscardRequest, DiscardResponse } from '@circlet/shared/protocol/operator-node/hint-discard.ts';
import { log, type Cycle } from '../effects.ts';
import type { HintLedger, HintObserver } from './hint-ledger.ts';
import type { Locator, Store } from '../store/store.ts';

/**
 * Discards hints at an operator's request, the only way in which an intact hint goes undelivered (rule 6).
 * The operator first gets a preview, and only the hints in that preview are discarded: a hint written to
 * since then stays. Each request discards one slice and nothing runs in between, so the discard stops when
 * the requests do. A restart invalidates the preview, and so does a new topology, which may change the hints'
 * targets.
 */
export class HintDiscard {
  private readonly store: Store;
  private hints: HintLedger | undefined;
  private preview: Preview | undefined;
  private lastPreviewId: number;

  constructor(store: Store, firstPreviewId: number) {
    this.store = store;
    this.lastPreviewId = firstPreviewId;
  }

  adopt(hints: HintLedger): void {
    this.hints = hints;
    this.preview = undefined;
    hints.observer = undefined;
  }

  /**
   * Returns a new preview if the request names none, and otherwise discards the next slice of the named
   * preview.
   */
  onRequest(cycle: Cycle, { id, target, previewId }: DiscardRequest): DiscardResponse {
    const { hints, preview } = this;
    const response = { id, previewId: previewId ?? 0, keys: 0, bytes: 0, oldestAgeMs: 0 };
    if (hints === undefined) return { ...response, status: 'outdated' };
    // A preview during a count would show fewer hints than its discard deletes.
    if (previewId === undefined && hints.isCounting) return { ...response, status: 'outdated' };
    if (previewId === undefined) return { ...response, ...this.startPreview(cycle, hints, target) };
    if (preview?.id !== previewId || preview.target !== target || preview.isOverfull)
      return { ...response, status: 'outdated' };
    if (this.store.readOnly) return { ...response, status: 'read_only' };
    if (!preview.isDone) discardSlice(cycle, hints, preview);
    const { isDone, keys, bytes } = preview;
    return { ...response, status: isDone ? 'lost' : 'losing', keys, bytes };
  }

  private startPreview({ now }: Cycle, hints: HintLedger, target: string): Omit<DiscardResponse, 'id'> {
    const preview = new Preview(++this.lastPreviewId, target);
    this.preview = preview;
    hints.observer = preview;
    const backlog = hints.backlogs.find((each) => each.target === target);
    const { keys, bytes, oldestAtMs } = backlog ?? { keys: 0, bytes: 0, oldestAtMs: now.wallMs };
    const oldestAgeMs = Math.max(0, Math.floor(now.wallMs - oldestAtMs));
    return { status: 'shown', previewId: preview.id, keys, bytes, oldestAgeMs };
  }
}

/** A preview shown to an operator, and the progress of discarding its hints. */
class Preview implements HintObserver {
  readonly id: number;
  readonly target: string;
  keys = 0;
  bytes = 0;
  reached: Locator | undefined;
  isDone = false;
  /**
   * The ring positions written since the preview. Two hints share one only on a hash collision, and then both
   * stay.
   */
  private readonly written = new Set<number>();

  constructor(id: number, target: string) {
    this.id = id;
    this.target = target;
  }

  /** True once too many positions were written to track which hints the preview showed. */
  get isOverfull(): boolean {
    return this.written.size >= WRITTEN_MAX;
  }

  onWrite({ prefix }: Locator): void {
    if (!this.isDone && !this.isOverfull) this.written.add(prefix);
  }

  readonly isSpared = ({ prefix }: Locator): boolean => this.written.has(prefix);
}

function discardSlice(cycle: Cycle, hints: HintLedger, preview: Preview): void {
  const { target } = preview;
  const { keys, bytes, reached } = hints.discard(target, preview.reached, preview.isSpared);
  preview.keys += keys;
  preview.bytes += bytes;
  preview.reached = reached;
  preview.isDone = reached === undefined;
  if (keys > 0) cycle.effects.push(log('alarm', 'hints_discarded', { target, hints: keys, bytes }));
}

/** Bounds the set to a few megabytes. */
const WRITTEN_MAX = 100_000;
