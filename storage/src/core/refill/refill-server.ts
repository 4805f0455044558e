import { must } from '@circlet/shared/assert.ts';
import { DecodeError } from '@circlet/shared/codec/bytes.ts';
import { shortHash } from '@circlet/shared/merkle/hash.ts';
import { childOf, FANOUT, prefixesOf, rangeOf, wholeVnode } from '@circlet/shared/merkle/range.ts';
import type { MessageOf } from '@circlet/shared/protocol/message.ts';
import type { RefillRequest } from '@circlet/shared/protocol/refill.ts';
import type { WireStatePart } from '@circlet/shared/protocol/state-part.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import { AnsweredRequests } from '@circlet/shared/protocol/pages.ts';
import type { Budget } from '../transfer/budget.ts';
import { partsOfEntries, scanRange } from '../transfer/positions.ts';
import type { Trees } from '../anti-entropy/trees.ts';
import { paginate, partBytes } from '../transfer/state-parts.ts';
import type { Store } from '../store/store.ts';
import { type Step, toPeer } from '../effects.ts';
import type { Pruner } from '../reaping/pruner.ts';
import type { JobSize, RefillScheduler } from './refill-scheduler.ts';

export interface RefillServerOptions {
  readonly name: string;
  readonly store: Store;
  readonly pruner: Pruner;
  readonly scheduler: RefillScheduler;
}

/** Responds to the refill requests of other replicas, once each and within the scheduler's budget. */
export class RefillServer {
  private readonly options: RefillServerOptions;
  private readonly answered = new AnsweredRequests();
  private current: { readonly ring: Ring; readonly trees: Trees } | undefined;

  constructor(options: RefillServerOptions) {
    this.options = options;
  }

  adopt(ring: Ring, trees: Trees): void {
    this.current = { ring, trees };
  }

  /** Throws {@link DecodeError} before changing anything. */
  onRequest(step: Step, from: string, request: RefillRequest): void {
    const { name, store, pruner, scheduler } = this.options;
    const { ring, trees } = must(this.current, 'only a member serves refills');
    validate(ring, name, from, request);
    // Unpruned rows would bring back what the other owners have reaped. The requester retries.
    if (pruner.isRunning) return;
    const source = { store, trees, vnodes: ring.vnodes, budget: scheduler.budget };
    scheduler.submit(step, `to ${from}`, (later) => {
      if (!this.answered.add(from, request.id)) return;
      const size = scheduler.jobSize(later.now.monoMs);
      for (const page of refillPages(source, request, size)) later.effects.push(toPeer(from, page));
    });
  }
}

/** Checks what the wire schema cannot: both nodes replicate the vnode, and the key range lies inside it. */
function validate(ring: Ring, name: string, from: string, { vnode, first, end }: RefillRequest): void {
  const isShared = vnode < ring.vnodes && ring.slotOf(vnode, name) >= 0 && ring.slotOf(vnode, from) >= 0;
  if (!isShared) throw new DecodeError('the vnode is not shared');
  const [least, most] = prefixesOf(wholeVnode(vnode), ring.vnodes);
  if (first < least || first >= most || end < first || end > most)
    throw new DecodeError('key range outside its vnode');
}

interface RefillSource {
  readonly store: Store;
  readonly trees: Trees;
  readonly vnodes: number;
  readonly budget: Budget;
}

/** Returns the rows that the requester lacks, from the start of the key range up to about `size`. */
export function refillPages(
  { store, trees, vnodes, budget }: RefillSource,
  { id, vnode, first, end, rows, parts }: RefillRequest,
  size: JobSize,
): readonly MessageOf<'refillResponse'>[] {
  const have = new Map(rows.map(({ offset, hash }) => [first + offset, hash]));
  const entries: WireStatePart[] = [];
  let bytes = 0;
  let reached = skipEqual(trees, vnodes, vnode, parts, first);
  if (reached < end) {
    const bytesRead = have.size === 0 ? size.bytes : BYTES_COMPARED_MAX;
    const range = scanRange(store, reached, end, { entries: size.rows, bytes: bytesRead });
    ({ reached } = range);
    for (const { prefix, hash, entries: stored } of range.positions) {
      budget.read(stored);
      if (bytes > size.bytes) {
        reached = prefix;
        break;
      }
      if (have.get(prefix) === shortHash(hash)) continue;
      for (const part of partsOfEntries(stored)) {
        entries.push(part);
        bytes += partBytes(part);
      }
    }
    reached = skipEqual(trees, vnodes, vnode, parts, reached);
  }
  budget.transferred(entries.length, bytes);
  return paginate(entries).map((page) => ({ kind: 'refillResponse', id, reached, ...page }));
}

/** Returns the hashes of a vnode's children, or none while its tree is being built. */
export function partHashes(trees: Trees, vnode: number): readonly string[] {
  if (!trees.isBuilt(vnode)) return [];
  return Array.from({ length: FANOUT }, (_, i) => shortHash(trees.hash(childOf(wholeVnode(vnode), i))));
}

/** Returns the first position at or after `from` in a child of the vnode whose hashes differ. */
function skipEqual(
  trees: Trees,
  vnodes: number,
  vnode: number,
  theirs: readonly string[],
  from: number,
): number {
  const ours = partHashes(trees, vnode);
  let at = from;
  for (;;) {
    const part = rangeOf(at, 1, vnodes);
    const hash = part.vnode === vnode ? ours[part.index] : undefined;
    if (hash === undefined || hash !== theirs[part.index]) return at;
    [, at] = prefixesOf(part, vnodes);
  }
}

/** Rows that the requester already has are read but not sent, so the size of a response does not limit them. */
export const BYTES_COMPARED_MAX = 512 * 1024;
