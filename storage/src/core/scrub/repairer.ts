import { rangeOf } from '@circlet/shared/merkle/range.ts';
import type { MessageOf } from '@circlet/shared/protocol/message.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import type { AntiEntropyOptions, ExchangeObserver } from '../anti-entropy/anti-entropy.ts';
import { type Cycle, toPeer } from '../effects.ts';
import type { Replicas } from '../replica/replicas.ts';
import { rowsAt } from '../transfer/positions.ts';
import { type RepairRequest, Repairs } from './repairs.ts';

/** Fetches corrupt rows from the other replicas, when {@link Repairs} says that they are due. */
export class Repairer implements ExchangeObserver {
  private readonly options: AntiEntropyOptions;
  private readonly replicas: Replicas;
  private readonly repairs: Repairs;
  private ring: Ring | undefined;

  constructor(options: AntiEntropyOptions, replicas: Replicas, firstId: number) {
    this.options = options;
    this.replicas = replicas;
    this.repairs = new Repairs(firstId);
  }

  adopt(ring: Ring): void {
    this.ring = ring;
    this.repairs.restartRequests();
  }

  /**
   * Whether a corrupt row must still be fetched from its slot's previous owner, which drops it when the move
   * ends.
   */
  get needsPreviousOwner(): boolean {
    const { repair, name } = this.options;
    const { ring } = this;
    if (repair === undefined || ring?.topology.move?.phase !== 'switching') return false;
    return this.repairs.awaitsPreviousOwner((prefix) =>
      ring.previousOwners(rangeOf(prefix, 0, ring.vnodes).vnode, name),
    );
  }

  /** Schedules the repair of a row that is corrupt, or that replaced a corrupt row. */
  onCorruptRow(prefix: number, nowMs: number): void {
    this.repairs.add(prefix, nowMs);
  }

  /** Records that an unreadable row was overwritten. */
  onReplaced(prefix: number): void {
    this.repairs.onReplaced(prefix);
  }

  /** Runs once a second while the node is ready. */
  tick(cycle: Cycle): void {
    const { ring } = this;
    const { name, store, repair } = this.options;
    if (ring === undefined || repair === undefined || store.readOnly) return;
    const othersOf = (prefix: number) => {
      const { vnode } = rangeOf(prefix, 0, ring.vnodes);
      if (ring.slotOf(vnode, name) < 0) return undefined;
      // Include transition replicas: one of them may have the only remaining copy.
      return ring.writeReplicas(vnode).filter((replica) => replica !== name && !ring.isRemoved(replica));
    };
    for (const { prefix, id, others } of this.repairs.due(cycle.now.monoMs, othersOf)) {
      for (const other of others)
        cycle.effects.push(toPeer(other, { kind: 'rowsRequest', id, prefixes: [prefix] }));
      if (others.length === 0) this.completeRepair(cycle, this.repairs.closeRequest(id));
    }
  }

  onRequestedRows(cycle: Cycle, from: string, message: MessageOf<'rowsResponse'>): void {
    if (this.repairs.onPage(from, message))
      this.completeRepair(cycle, this.repairs.closeRequest(message.requestId));
  }

  /** Completes a repair once every other replica has sent its rows at the position. */
  private completeRepair(cycle: Cycle, request: RepairRequest | undefined): void {
    if (request === undefined) return;
    const { prefix, requestedMs } = request;
    const rows = rowsAt(this.options.store, prefix);
    const isLost = rows.some(({ kind }) => kind === 'corrupt');
    const lostMs = isLost ? this.repairs.lostSince(prefix, cycle.now.monoMs) : cycle.now.monoMs;
    const waitsFrom = this.replicas.completeRepair(cycle, rows, requestedMs, lostMs);
    if (waitsFrom !== undefined) this.repairs.retryAfterWait(prefix, waitsFrom);
    else this.repairs.remove(prefix);
  }
}
