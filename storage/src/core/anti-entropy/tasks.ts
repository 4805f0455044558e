import type { MessageOf } from '@circlet/shared/protocol/message.ts';
import type { Range } from '@circlet/shared/merkle/range.ts';

/** What is to be compared, sent and answered. The last one is first; there is so much memory for each peer, and no more. */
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
    this.stack.push(task);
    this.tally(task, 1);
  }

  /** Behind all that waits, unless a round of that peer is among it. */
  addRound(task: Task): void {
    if (this.stack.some((other) => other.peer === task.peer && isRound(other))) return;
    this.stack.unshift(task);
    this.tally(task, 1);
  }

  /** The same question waits already: one answer will do. */
  private isAskedAgain(task: Task): boolean {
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

export type TreeMessage = MessageOf<'treeRoots'> | MessageOf<'treeNodes'> | MessageOf<'treeRows'>;

interface Compare {
  readonly kind: 'compare';
  readonly peer: string;
  readonly message: TreeMessage;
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

export type Task = Compare | Reconcile | Give;

export function isRound(task: Task): boolean {
  return task.kind === 'compare' && task.message.kind === 'treeRoots';
}

function vnodeOf(task: Task): number | undefined {
  if (task.kind === 'reconcile') return task.range.vnode;
  return task.kind === 'compare' && task.message.kind !== 'treeRoots' ? task.message.vnode : undefined;
}

/** In items of a list, of about a hundred bytes each. */
function sizeOfTask(task: Task): number {
  if (task.kind === 'give') return TASK_SIZE + task.prefixes.length;
  if (task.kind === 'reconcile') return TASK_SIZE + task.theirs.size;
  const { message } = task;
  if (message.kind === 'treeRoots') return TASK_SIZE + message.roots.length;
  return TASK_SIZE + (message.kind === 'treeNodes' ? message.hashes : message.rows).length;
}

/** Some megabytes, and the thousands of small tasks that a walk of all vnodes can come to. */
const WAITING_PER_PEER = 65_536;
/** What a task takes beside its items. */
const TASK_SIZE = 16;
