import { must } from '@circlet/shared/assert.ts';
import { contextOf, delta, emptyContext } from '@circlet/shared/causality/context.ts';
import { prune } from '@circlet/shared/causality/prune.ts';
import { emptyState, type KeyState, merge, type Sibling } from '@circlet/shared/causality/key-state.ts';
import { encodeState } from '@circlet/shared/causality/state-codec.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import { describe, expect, it } from 'vitest';

/**
 * Reap rounds as an exhaustive model over the functions that ship (protocol.md, rule 8): one key with owners A and B and a
 * fallback F. X is written, read and deleted (T), and the key is written anew (Z). Every frame may arrive at any time and any
 * number of times, or never; members hear of epochs whenever they do.
 *
 *     epoch   1    2 cut      3 decided      4 cut      5 decided
 *                  compare    fold           compare    fold
 */
type Write = 'x' | 't' | 'z';
type Node = 0 | 1 | 2;
const OWNERS = [0, 1] as const;
const NODES = [0, 1, 2] as const;
/** Owners tell each other what they have, and F its owner. */
const TOLD = [
  [0, 1],
  [1, 0],
  [2, 1],
] as const;

/** States by number: the model compares and merges the same few all the time. */
class States {
  readonly singleAttempt: ReadonlySet<string>;
  private readonly all: KeyState[] = [];
  private readonly numbers = new Map<string, number>();
  private readonly known = new Map<string, number>();

  constructor(singleAttempt: ReadonlySet<string>) {
    this.singleAttempt = singleAttempt;
    this.numberOf(emptyState);
  }

  numberOf(state: KeyState): number {
    const text = latin1(encodeState(state));
    const known = this.numbers.get(text);
    if (known !== undefined) return known;
    this.numbers.set(text, this.all.length);
    return this.all.push(state) - 1;
  }

  of(number: number): KeyState {
    return must(this.all[number], 'a state');
  }

  merged(a: number, b: number): number {
    return this.once(`${a}+${b}`, () => merge(this.of(a), this.of(b), this.singleAttempt).state);
  }

  folded(a: number, at: number): number {
    return this.once(`${a}@${at}`, () => prune(this.of(a), at, 0) ?? emptyState);
  }

  private once(what: string, make: () => KeyState): number {
    let number = this.known.get(what);
    if (number === undefined) {
      number = this.numberOf(make());
      this.known.set(what, number);
    }
    return number;
  }
}

/** No row. */
const NOTHING = 0;

interface Member {
  readonly row: number;
  readonly epoch: number;
  /** The epoch in which the row was last written. */
  readonly changedIn: number;
  /** What it had when the last cut began. */
  readonly had: number;
}

interface World {
  readonly members: readonly Member[];
  /** Receiver, epoch and state. */
  readonly frames: readonly (readonly [Node, number, number])[];
  readonly done: number;
  /** The last epoch that was chosen. */
  readonly chosen: number;
}

interface Rules {
  /** X has no twin, so that no closed id is left of it. */
  readonly singleAttempt: boolean;
  readonly lastEpoch: number;
  /** What is left out, to see that the model would find it. */
  readonly without?: 'refusal' | 'fallbacks' | 'changes';
}

const WRITES: readonly Write[] = ['x', 't', 'z'];

function siblingOf(write: Write, node: Node): Sibling {
  const dot = { actor: `n${node}.AAAAAAAAAAA.${write}`, counter: 1 };
  const body = new Uint8Array(0);
  return { writeId: write.repeat(16), dots: [dot], deleted: write === 't', writtenAtMs: 1, check: 0, body };
}

class Model {
  readonly found = new Set<string>();
  private readonly rules: Rules;
  private readonly states: States;
  private readonly seen = new Set<string>();
  private readonly open: World[] = [];

  constructor(rules: Rules) {
    this.rules = rules;
    this.states = new States(new Set(rules.singleAttempt ? ['x'.repeat(16)] : []));
  }

  /** How many places it has been in. */
  run(): number {
    const fresh = { row: NOTHING, epoch: 1, changedIn: 0, had: NOTHING };
    this.add({ members: [fresh, fresh, fresh], frames: [], done: 0, chosen: 1 });
    for (let world = this.open.pop(); world !== undefined; world = this.open.pop()) {
      this.check(world);
      this.write(world);
      this.deliver(world);
      this.tell(world);
      this.choose(world);
      this.adopt(world);
    }
    return this.seen.size;
  }

  private add(world: World): void {
    const { members, frames, done, chosen } = world;
    const rows = members.map((of) => `${of.row},${of.epoch},${of.changedIn},${of.had}`);
    const text = `${rows.join()};${frames
      .map((frame) => frame.join())
      .toSorted()
      .join(' ')};${done}${chosen}`;
    if (this.seen.has(text)) return;
    this.seen.add(text);
    this.open.push(world);
  }

  private check({ members, done }: World): void {
    const whole = members.reduce((state, { row }) => this.states.merged(state, row), NOTHING);
    const { siblings } = this.states.of(whole);
    const has = (write: Write) => siblings.some(({ writeId }) => writeId.startsWith(write));
    if (done >= 2 && has('x')) this.found.add('what was deleted came back');
    if (done === 3 && !has('z')) this.found.add('what was written anew is lost');
  }

  /** X by A, T by whichever owner with what any member shows, Z blind. */
  private write(world: World): void {
    const { done, members } = world;
    if (done === 0) this.lead(world, 0, NOTHING);
    if (done === 1)
      for (const { row } of members)
        for (const lead of OWNERS) if (row !== NOTHING) this.lead(world, lead, row);
    if (done === 2) for (const lead of OWNERS) this.lead(world, lead, NOTHING);
  }

  private lead(world: World, lead: Node, shown: number): void {
    const write = must(WRITES[world.done], 'a write');
    const context =
      shown === NOTHING ? emptyContext : contextOf(this.states.of(shown), this.states.singleAttempt);
    const state = this.states.numberOf(delta(context, siblingOf(write, lead)));
    const { epoch } = memberOf(world, lead);
    const others = NODES.filter((node) => node !== lead && (node !== 2 || write === 'x'));
    const frames = others.reduce((all, to) => withFrame(all, to, epoch, state), world.frames);
    this.add({ ...this.take(world, lead, state), done: world.done + 1, frames });
  }

  private deliver(world: World): void {
    for (const [to, epoch, state] of world.frames) {
      const own = memberOf(world, to).epoch;
      if (own === epoch || (this.rules.without === 'refusal' && own > epoch))
        this.add(this.take(world, to, state));
    }
  }

  /** F forgets its hint when its owner covers it. */
  private tell(world: World): void {
    for (const [from, to] of TOLD) {
      const { row, epoch } = memberOf(world, from);
      if (row === NOTHING || world.frames.length >= FRAMES_MAX) continue;
      const frames = withFrame(world.frames, to, epoch, row);
      if (frames !== world.frames) this.add({ ...world, frames });
    }
    const [hint, owner] = [memberOf(world, 2).row, memberOf(world, 1).row];
    if (hint !== NOTHING && this.states.merged(owner, hint) === owner)
      this.add(withMember(world, 2, { ...memberOf(world, 2), row: NOTHING }));
  }

  /** A cut at any time, and what follows it when all have compared. */
  private choose(world: World): void {
    const { chosen } = world;
    if (chosen === this.rules.lastEpoch) return;
    const isDecided = chosen % 2 === 1 || this.areEqual(world);
    if (isDecided) this.add({ ...world, chosen: chosen + 1 });
  }

  private areEqual({ members, chosen }: World): boolean {
    if (members.some(({ epoch }) => epoch < chosen)) return false;
    const [a, b, f] = members.map(({ had }) => had);
    return a !== NOTHING && a === b && (f === NOTHING || this.rules.without === 'fallbacks');
  }

  private adopt(world: World): void {
    for (const node of NODES) {
      const of = memberOf(world, node);
      if (of.epoch === world.chosen) continue;
      const epoch = of.epoch + 1;
      const next = { ...of, epoch };
      this.add(withMember(world, node, epoch % 2 === 0 ? { ...next, had: of.row } : this.folded(next)));
    }
  }

  /** An owner folds what has not changed since the cut. */
  private folded(of: Member): Member {
    const cut = of.epoch - 1;
    const isAsItWas = of.changedIn < cut || this.rules.without === 'changes';
    if (of.row === NOTHING || !isAsItWas) return of;
    const row = this.states.folded(of.row, cut);
    return row === of.row ? of : { ...of, row, changedIn: of.epoch };
  }

  private take(world: World, node: Node, state: number): World {
    const of = memberOf(world, node);
    const row = this.states.merged(of.row, state);
    return row === of.row ? world : withMember(world, node, { ...of, row, changedIn: of.epoch });
  }
}

/** Enough for each write to be under way to somebody. */
const FRAMES_MAX = 5;

function memberOf({ members }: World, node: Node): Member {
  return must(members[node], 'a member');
}

function withMember(world: World, node: Node, of: Member): World {
  return { ...world, members: world.members.with(node, of) };
}

function withFrame(frames: World['frames'], to: Node, epoch: number, state: number): World['frames'] {
  const isThere = frames.some((frame) => frame[0] === to && frame[1] === epoch && frame[2] === state);
  return isThere ? frames : [...frames, [to, epoch, state]];
}

describe('reap rounds, in every order of what can happen', () => {
  // 217,215 places each.
  // @rule 8
  it.each([true, false])('bring nothing back and lose nothing (no twin: %s)', (singleAttempt) => {
    const model = new Model({ singleAttempt, lastEpoch: 5 });
    expect(model.run()).toBeGreaterThan(20_000);
    expect([...model.found]).toEqual([]);
  });

  // @rule 8
  it.each(['refusal', 'fallbacks', 'changes'] as const)('would without the %s', (without) => {
    const model = new Model({ singleAttempt: true, lastEpoch: 3, without });
    model.run();
    expect([...model.found]).not.toEqual([]);
  });
});
