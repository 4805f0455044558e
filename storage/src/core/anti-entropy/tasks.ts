import type { Words128 } from '@circlet/shared/hash/md5.ts';
import type { MessageOf } from '@circlet/shared/protocol/message.ts';
import type { Range } from '@circlet/shared/merkle/range.ts';

/**
 * The pending work of Merkle exchanges, bounded per peer.
 *
 * The task that is closest to sending a row runs first, and of equal ones the newest. Otherwise a stream of new leaves
 * would keep a node from finishing any.
 *
 * A new round goes to the bottom. A peer that never converges, such as one
 * with a full disk, brings new work in every round, and on top of the stack that work would starve the rest.
 */
export class Tasks {
  private stack: ExchangeTask[] = [];
  /** Tasks that wait for their peer to grant credit, in the order in which they would have run. */
  private readonly parked = new Map<string, ExchangeTask[]>();
  /** The total size of the queued tasks of each peer. */
  private readonly waiting = new Map<string, number>();
  /** The number of queued tasks for each vnode. */
  private readonly countByVnode = new Map<number, number>();

  /** Whether no task can run now. */
  get isEmpty(): boolean {
    return this.stack.length === 0;
  }

  hasVnode(vnode: number): boolean {
    return (this.countByVnode.get(vnode) ?? 0) > 0;
  }

  hasPeer(peer: string): boolean {
    return (this.waiting.get(peer) ?? 0) > 0;
  }

  next(): ExchangeTask | undefined {
    const task = this.stack.pop();
    if (task !== undefined) this.tally(task, -1);
    return task;
  }

  get parkedPeers(): readonly string[] {
    return [...this.parked.keys()];
  }

  /** Sets aside a task that `next` returned, until `resume`. It still counts as queued. */
  park(task: ExchangeTask): void {
    const parked = this.parked.get(task.peer) ?? [];
    parked.push(task);
    this.parked.set(task.peer, parked);
    this.tally(task, 1);
  }

  resume(peer: string): void {
    this.stack.push(...(this.parked.get(peer) ?? []).toReversed());
    this.parked.delete(peer);
  }

  /** Queues a task, or drops it if the peer's queue is full. A later round finds the difference again. */
  add(task: ExchangeTask): void {
    const sizeByPeer = this.waiting.get(task.peer) ?? 0;
    if (sizeByPeer + sizeOfTask(task) > WAITING_PER_PEER || this.isDuplicate(task)) return;
    if (task.kind === 'round') this.stack.unshift(task);
    else this.stack.splice(1 + this.stack.findLastIndex((other) => depthOf(other) <= depthOf(task)), 0, task);
    this.tally(task, 1);
  }

  /** Returns whether the same request is already queued, in which case one response is enough. */
  private isDuplicate(task: ExchangeTask): boolean {
    if (task.kind === 'round')
      return this.stack.some((other) => other.kind === 'round' && other.peer === task.peer);
    if (task.kind !== 'send' || task.id === 0) return false;
    return this.stack.some(
      (other) => other.kind === 'send' && other.peer === task.peer && other.id === task.id,
    );
  }

  private tally(task: ExchangeTask, by: 1 | -1): void {
    this.waiting.set(task.peer, (this.waiting.get(task.peer) ?? 0) + by * sizeOfTask(task));
    const vnode = vnodeOf(task);
    if (vnode !== undefined) this.countByVnode.set(vnode, (this.countByVnode.get(vnode) ?? 0) + by);
  }

  /** Discards the tasks of a peer. Later rounds recreate them. */
  drop(peer: string): void {
    this.resume(peer);
    const dropped = this.stack.filter((task) => task.peer === peer);
    for (const task of dropped) this.tally(task, -1);
    if (dropped.length > 0) this.stack = this.stack.filter((task) => task.peer !== peer);
  }
}

export interface RoundTask {
  readonly kind: 'round';
  readonly peer: string;
  /** The roots that remain to be compared. */
  readonly roots: MessageOf<'treeRoots'>['roots'];
  readonly sinceMs: number;
}

export interface CompareTask {
  readonly kind: 'compare';
  readonly peer: string;
  readonly message: MessageOf<'treeNodes'> | MessageOf<'treeRows'>;
  /** When the message arrived. */
  readonly sinceMs: number;
}

/** Tells the peer about a range that differs. That may read some rows, so each range is a task of its own. */
export interface DescribeTask {
  readonly kind: 'describe';
  readonly peer: string;
  readonly range: Range;
}

/** Computes the hashes of a range's children below the leaves. It reads all its rows, over as many slices as that takes. */
export interface HashTask {
  readonly kind: 'hash';
  readonly peer: string;
  readonly range: Range;
  /** The next position to read. */
  readonly from: number;
  readonly children: Words128[];
  /** The hashes to compare with. Without them, the task sends its own to the peer. */
  readonly theirs: MessageOf<'treeNodes'> | undefined;
}

export interface ReconcileTask {
  readonly kind: 'reconcile';
  readonly peer: string;
  readonly range: Range;
  /** The peer's rows by offset in the range. Those that remain at the end are requested. */
  readonly theirs: Map<number, { readonly hash: string; readonly dots: number }>;
  /** The peer's disk is full, so it accepts no rows. */
  readonly full: boolean;
  /** The next position to examine. */
  readonly from: number;
  readonly sinceMs: number;
}

export interface SendTask {
  readonly kind: 'send';
  readonly peer: string;
  /** The id of a repair request, which names one position, or 0 if the peer does not track the response. */
  readonly id: number;
  readonly prefixes: readonly number[];
  /** Asks the peer to send back anything newer that it has for these rows. */
  readonly more: boolean;
}

export type ExchangeTask = RoundTask | CompareTask | DescribeTask | HashTask | ReconcileTask | SendTask;

/** Returns whether a task may send rows that the peer has not asked for by id. */
export function isPush(task: ExchangeTask): boolean {
  return task.kind === 'reconcile' ? !task.full : task.kind === 'send' && task.id === 0;
}

/** A range that is being read goes before the others of its level. */
function depthOf(task: ExchangeTask): number {
  if (task.kind === 'round') return 0;
  if (task.kind === 'send' || task.kind === 'reconcile') return Number.POSITIVE_INFINITY;
  const { level } = task.kind === 'compare' ? task.message : task.range;
  return task.kind === 'hash' ? level + 0.5 : level;
}

function vnodeOf(task: ExchangeTask): number | undefined {
  if ('range' in task) return task.range.vnode;
  return task.kind === 'compare' ? task.message.vnode : undefined;
}

/** Measures a task in list items, which take about a hundred bytes each. */
function sizeOfTask(task: ExchangeTask): number {
  if (task.kind === 'describe' || task.kind === 'hash') return TASK_SIZE;
  if (task.kind === 'send') return TASK_SIZE + task.prefixes.length;
  if (task.kind === 'reconcile') return TASK_SIZE + task.theirs.size;
  if (task.kind === 'round') return TASK_SIZE + task.roots.length;
  const { message } = task;
  return TASK_SIZE + (message.kind === 'treeNodes' ? message.hashes : message.rows).length;
}

/** A few megabytes, and enough for the thousands of small tasks in an exchange of all vnodes. */
const WAITING_PER_PEER = 65_536;
/** The overhead of a task, in items. */
const TASK_SIZE = 16;
