import type { MessageOf } from '@circlet/shared/protocol/message.ts';
import type { Range } from '@circlet/shared/merkle/range.ts';

/**
 * What is to be compared, sent and answered; there is so much memory for each peer, and no more. The last task is first, except
 * that a round waits behind all others: a peer that never gets equal, as with a full disk, brings new work in every round, and on top
 * of the stack that would bury the rest for good.
 */
export class Tasks {
  private stack: Task[] = [];
  /** How much of them is for each peer. */
  private readonly waiting = new Map<string, number>();
  /** How many of them are about each vnode. */
  private readonly queued = new Map<number, number>();

  get isEmpty(): boolean {
    return this.stack.length === 0;
  }

  areAbout(vnode: number): boolean {
    return (this.queued.get(vnode) ?? 0) > 0;
  }

  areFor(peer: string): boolean {
    return (this.waiting.get(peer) ?? 0) > 0;
  }

  next(): Task | undefined {
    const task = this.stack.pop();
    if (task !== undefined) this.tally(task, -1);
    return task;
  }

  /** What there is no room for is met again in a later round. */
  add(task: Task): void {
    const waiting = this.waiting.get(task.peer) ?? 0;
    if (waiting + sizeOfTask(task) > WAITING_PER_PEER || this.isAskedAgain(task)) return;
    if (task.kind === 'round') this.stack.unshift(task);
    else this.stack.push(task);
    this.tally(task, 1);
  }

  /** The same question waits already: one answer will do. */
  private isAskedAgain(task: Task): boolean {
    if (task.kind === 'round')
      return this.stack.some((other) => other.kind === 'round' && other.peer === task.peer);
    if (task.kind !== 'give' || task.id === 0) return false;
    return this.stack.some(
      (other) => other.kind === 'give' && other.peer === task.peer && other.id === task.id,
    );
  }

  private tally(task: Task, by: 1 | -1): void {
    this.waiting.set(task.peer, (this.waiting.get(task.peer) ?? 0) + by * sizeOfTask(task));
    const vnode = vnodeOf(task);
    if (vnode !== undefined) this.queued.set(vnode, (this.queued.get(vnode) ?? 0) + by);
  }

  /** Nobody listens there: what it was to be told can wait for its next life. */
  drop(peer: string): void {
    const dropped = this.stack.filter((task) => task.peer === peer);
    for (const task of dropped) this.tally(task, -1);
    if (dropped.length > 0) this.stack = this.stack.filter((task) => task.peer !== peer);
  }
}

export interface Round {
  readonly kind: 'round';
  readonly peer: string;
  /** Those that are still to be compared. */
  readonly roots: MessageOf<'treeRoots'>['roots'];
  readonly sinceMs: number;
}

export interface Compare {
  readonly kind: 'compare';
  readonly peer: string;
  readonly message: MessageOf<'treeNodes'> | MessageOf<'treeRows'>;
}

export interface Reconcile {
  readonly kind: 'reconcile';
  readonly peer: string;
  readonly range: Range;
  /** The other's rows by their place in the range: those that are left at the end are asked for. */
  readonly theirs: Map<number, { readonly hash: string; readonly dots: number }>;
  /** The other takes nothing. */
  readonly full: boolean;
  /** The place that comes next. */
  readonly from: number;
  readonly sinceMs: number;
}

export interface Give {
  readonly kind: 'give';
  readonly peer: string;
  /** Of the question, which names one place; 0 when nobody waits for all of it. */
  readonly id: number;
  readonly prefixes: readonly number[];
  /** What the other has beyond this is wanted. */
  readonly more: boolean;
}

export type Task = Round | Compare | Reconcile | Give;

function vnodeOf(task: Task): number | undefined {
  if (task.kind === 'reconcile') return task.range.vnode;
  return task.kind === 'compare' ? task.message.vnode : undefined;
}

/** In items of a list, of about a hundred bytes each. */
function sizeOfTask(task: Task): number {
  if (task.kind === 'give') return TASK_SIZE + task.prefixes.length;
  if (task.kind === 'reconcile') return TASK_SIZE + task.theirs.size;
  if (task.kind === 'round') return TASK_SIZE + task.roots.length;
  const { message } = task;
  return TASK_SIZE + (message.kind === 'treeNodes' ? message.hashes : message.rows).length;
}

/** Some megabytes, and the thousands of small tasks that a walk of all vnodes can come to. */
const WAITING_PER_PEER = 65_536;
/** What a task takes beside its items. */
const TASK_SIZE = 16;
