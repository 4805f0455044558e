// A model-based test after Riak's kv679_eqc. Random puts, gets and partitions are mixed with faults that make
// a node forget a key. The merge of every state that ever existed must hold exactly the writes that no other
// write has seen, and no dot may name two writes.

import { must } from '@circlet/shared/assert.ts';
import type { Context } from '@circlet/shared/causality/context.ts';
import {
  emptyState,
  idsOf,
  type KeyState,
  merge,
  type WriteId,
} from '@circlet/shared/causality/key-state.ts';
import { decodeState } from '@circlet/shared/causality/state-codec.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import type { Message } from '@circlet/shared/protocol/message.ts';
import { cases, seeds } from '@circlet/shared/testing/cases.ts';
import { describe, expect, it } from 'vitest';
import type { ClientCall } from '../../world/call.ts';
import type { Disk } from '../../world/disk.ts';
import { Story } from '../story.ts';

/** A context that a client holds, and the writes that the client has seen. */
interface HeldContext {
  readonly context: Context;
  readonly seen: ReadonlySet<WriteId>;
}

/** One client request to write. A retry under an Idempotency-Key has the same id. */
interface Put {
  readonly call: ClientCall;
  readonly id: WriteId;
  readonly supersedes: ReadonlySet<WriteId>;
}

/**
 * Drives one key of a cluster whose nodes forget: their disks are rolled back, or their rows corrupted. It
 * records every state that any frame or disk has held.
 */
class ForgetfulCluster {
  readonly story: Story;
  readonly puts: Put[] = [];
  readonly dots = new Map<string, Set<WriteId>>();
  forgot = 0;
  private everything: KeyState = emptyState;
  private readonly recorded = new Set<string>();
  private readonly shown = new Set<WriteId>();
  private readonly held: HeldContext[] = [];
  private readonly repeats: (() => void)[] = [];
  private reads: ClientCall[] = [];
  private taken = 0;
  private readonly backups: { readonly node: string; readonly disk: Disk }[] = [];

  constructor(seed: number) {
    this.story = new Story({ seed, storage: 4, coordinators: 3, vnodes: 8 });
    const { world } = this.story;
    // The nodes must not learn of their rollbacks, or they would stop serving reads.
    world.tap(
      { kind: 'diskMark', where: (message) => 'mark' in message && message.mark !== undefined },
      'drop',
    );
    world.tap({ where: (message) => this.record(...statesIn(message)) }, 'watch');
    for (const node of world.storage) this.backups.push({ node, disk: world.cloneDisk(node) });
  }

  step(): void {
    const { world, A } = this.story;
    const dice = this.below(100);
    const node = this.pick(world.storage);
    if (dice < 32) this.put();
    else if (dice < 40) this.repeats.at(-1 - this.below(4))?.();
    else if (dice < 58) this.reads.push(this.story.get(this.pick(world.coordinators), { timeoutMs: 300 }));
    else if (dice < 66) world.partition(this.pick(world.coordinators), [node, this.pick([A, node])]);
    else if (dice < 74) world.heal();
    else if (dice < 80) this.backups.push({ node, disk: world.cloneDisk(node) });
    else if (dice < 86) this.restore(this.pick(this.backups));
    else if (dice < 92) this.corrupt(node);
    else if (dice < 95) world.restart(node);
    else world.run(2_000);
    world.run(this.random() < 0.3 ? 400 : 10 * this.random());
    this.recordDisks();
    this.finish();
  }

  /** The expected siblings: every write that appeared in a state, unless another such write had seen it. */
  get expected(): readonly WriteId[] {
    const visible = this.puts.filter(({ id }) => this.shown.has(id));
    const superseded = new Set(visible.flatMap(({ supersedes }) => [...supersedes]));
    return [...new Set(visible.map(({ id }) => id).filter((id) => !superseded.has(id)))].toSorted();
  }

  get merged(): readonly WriteId[] {
    return this.everything.siblings.map(({ writeId }) => writeId);
  }

  /** The acknowledged writes that never appeared in any state. */
  get vanished(): readonly WriteId[] {
    return this.puts.flatMap(({ id, call }) =>
      call.response?.kind === 'written' && !this.shown.has(id) ? [id] : [],
    );
  }

  private put(): void {
    const { world } = this.story;
    const held = this.random() < 0.25 ? undefined : this.held.at(-1 - this.below(3));
    const name = String(this.puts.length);
    const keyed = this.random() < 0.3 ? { idempotencyKey: name } : {};
    const options = { timeoutMs: 300, ...keyed, ...(held === undefined ? {} : { context: held.context }) };
    const isDelete = held !== undefined && this.random() < 0.2;
    const send = () => {
      const via = this.pick(world.coordinators);
      const call = isDelete ? this.story.remove(via, options) : this.story.put(via, name, options);
      const id = call.request.kind === 'write' ? call.request.write.writeId : '';
      this.puts.push({ call, id, supersedes: held?.seen ?? new Set() });
    };
    send();
    if ('idempotencyKey' in keyed) this.repeats.push(send);
  }

  private restore({ node, disk }: { readonly node: string; readonly disk: Disk }): void {
    const { world } = this.story;
    this.forgot++;
    world.crash(node);
    world.replaceDisk(node, disk);
    world.restart(node);
    // The node writes to this disk from now on, so keep a fresh copy as the backup.
    this.backups.splice(
      this.backups.findIndex((each) => each.disk === disk),
      1,
      {
        node,
        disk: world.cloneDisk(node),
      },
    );
    world.until(() => world.usable('p').includes(node), 500);
  }

  private corrupt(node: string): void {
    if (this.story.row(node) === undefined) return;
    this.forgot++;
    this.story.corrupt(node);
  }

  private finish(): void {
    for (const { call, id, supersedes } of this.puts.slice(this.taken)) {
      if (!call.isDone) break;
      this.taken++;
      if (call.response?.kind !== 'written') continue;
      this.held.push({ context: call.response.context, seen: new Set([...supersedes, id]) });
    }
    for (const { response } of this.reads.filter((call) => call.isDone)) {
      if (response?.kind !== 'read') continue;
      const ids = response.read.state.siblings.map(({ writeId }) => writeId);
      const older = ids.flatMap((id) => [...(this.puts.find((put) => put.id === id)?.supersedes ?? [])]);
      this.held.push({ context: response.read.context, seen: new Set([...ids, ...older]) });
    }
    this.reads = this.reads.filter((call) => !call.isDone);
  }

  private recordDisks(): void {
    for (const node of this.story.world.storage) {
      for (const table of ['rows', 'hints'] as const) {
        const row = this.story.row(node, table);
        if (row !== undefined) this.record(row.state);
      }
    }
  }

  private record(...states: readonly Uint8Array[]): boolean {
    for (const bytes of states) {
      const text = latin1(bytes);
      if (this.recorded.has(text)) continue;
      this.recorded.add(text);
      const state = decodeState(bytes);
      for (const { writeId, dots } of state.siblings) {
        this.shown.add(writeId);
        for (const { actor, counter } of dots) {
          const dot = `${actor}:${counter}`;
          this.dots.set(dot, (this.dots.get(dot) ?? new Set()).add(writeId));
        }
      }
      this.everything = merge(this.everything, state, idsOf([])).state;
    }
    return false;
  }

  private random(): number {
    return this.story.world.random.next();
  }

  private below(n: number): number {
    return Math.floor(this.random() * n);
  }

  private pick<T>(from: readonly T[]): T {
    return must(from[this.below(from.length)], 'something to pick from');
  }
}

function statesIn(message: Message): readonly Uint8Array[] {
  if (message.kind === 'merge') return [message.state];
  if (message.kind === 'readReply') return message.content === 'state' ? [message.state] : [];
  return message.kind === 'hintPage' ? message.entries.map(({ state }) => state) : [];
}

describe('a cluster whose nodes forget', () => {
  // kv679_eqc: put, get, replicate and forget in any order, then compare the merged siblings with the model.
  it('a cluster whose nodes forget keeps exactly the unsuperseded writes and reuses no dot', () => {
    let forgot = 0;
    let written = 0;
    for (const seed of seeds(100)) {
      const cluster = new ForgetfulCluster(seed);
      for (let i = 0; i < 60; i++) cluster.step();
      cluster.story.world.run(400);
      const { merged, expected, vanished, dots } = cluster;
      const doubles = [...dots].filter(([, writes]) => writes.size > 1).map(([dot]) => dot);
      const alarms = cluster.story.world.alarms.map(({ notice }) => notice.event);
      expect({ seed, doubles, vanished, merged }).toEqual({
        seed,
        doubles: [],
        vanished: [],
        merged: expected,
      });
      expect({ seed, alarms: alarms.filter((event) => event !== 'row_suspect') }).toEqual({
        seed,
        alarms: [],
      });
      forgot += cluster.forgot;
      written += cluster.puts.filter(({ call }) => call.response?.kind === 'written').length;
    }
    expect(forgot).toBeGreaterThan(cases(400));
    expect(written).toBeGreaterThan(cases(1_400));
  });
});
