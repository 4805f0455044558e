import { must } from '@circlet/shared/assert.ts';
import { contextOf, delta, emptyContext } from '@circlet/shared/causality/context.ts';
import { prune } from '@circlet/shared/causality/prune.ts';
import { emptyState, type KeyState, merge, type Sibling } from '@circlet/shared/causality/key-state.ts';
import { encodeState } from '@circlet/shared/causality/state-codec.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import { describe, expect, it } from 'vitest';

/**
 * An exhaustive model of reap rounds that runs the production merge and prune functions (rule 8). One key has
 * owners A and B and a fallback F. X is written, read and deleted (T), and then the key is written again (Z).
 * Every frame may arrive at any time, any number of times, or never. Each member learns of a new epoch at an
 * arbitrary time.
 *
 *     epoch   1    2 snapshot   3 prune   4 snapshot   5 prune
 */
type Write = 'x' | 't' | 'z';
type Node = 0 | 1 | 2;
const OWNERS = [0, 1] as const;
const NODES = [0, 1, 2] as const;
/**
 * The pairs (sender, receiver) that send rows: the owners to each other, and F to the owner that its hint is
 * for.
 */
const SYNC_PAIRS = [
  [0, 1],
  [1, 0],
  [2, 1],
] as const;

/** Interns key states as numbers, because the model compares and merges the same few states constantly. */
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

  member(number: number): KeyState {
    return must(this.all[number], 'a state');
  }

  merged(a: number, b: number): number {
    return this.memoize(`${a}+${b}`, () => merge(this.member(a), this.member(b), this.singleAttempt).state);
  }

  prune(a: number, at: number): number {
    return this.memoize(`${a}@${at}`, () => prune(this.member(a), at, 0) ?? emptyState);
  }

  private memoize(cacheKey: string, make: () => KeyState): number {
    return this.known.getOrInsertComputed(cacheKey, () => this.numberOf(make()));
  }
}

/** No row. */
const NO_ROW = 0;

interface Member {
  readonly row: number;
  readonly epoch: number;
  /** The epoch in which the row was last written. */
  readonly changedIn: number;
  /** The member's row when the last round began. */
  readonly snapshot: number;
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
  /** X was a single-attempt write, so it leaves no superseded id. */
  readonly singleAttempt: boolean;
  readonly lastEpoch: number;
  /**
   * A safeguard to disable, to show that the model detects its absence: refusing frames of earlier epochs,
   * checking fallbacks for hints, or sparing rows that changed during the round.
   */
  readonly without?: 'epoch check' | 'hint check' | 'change check';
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

  /** Explores every reachable state and returns their number. */
  run(): number {
    const fresh = { row: NO_ROW, epoch: 1, changedIn: 0, snapshot: NO_ROW };
    this.add({ members: [fresh, fresh, fresh], frames: [], done: 0, chosen: 1 });
    for (let world = this.open.pop(); world !== undefined; world = this.open.pop()) {
      this.check(world);
      this.write(world);
      this.deliver(world);
      this.sync(world);
      this.choose(world);
      this.adopt(world);
    }
    return this.seen.size;
  }

  private add(world: World): void {
    const { members, frames, done, chosen } = world;
    const rows = members.map(
      (member) => `${member.row},${member.epoch},${member.changedIn},${member.snapshot}`,
    );
    const text = `${rows.join()};${frames
      .map((frame) => frame.join())
      .toSorted()
      .join(' ')};${done}${chosen}`;
    if (this.seen.has(text)) return;
    this.seen.add(text);
    this.open.push(world);
  }

  private check({ members, done }: World): void {
    const union = members.reduce((state, { row }) => this.states.merged(state, row), NO_ROW);
    const { siblings } = this.states.member(union);
    const has = (write: Write) => siblings.some(({ writeId }) => writeId.startsWith(write));
    if (done >= 2 && has('x')) this.found.add('a deleted value came back');
    if (done === 3 && !has('z')) this.found.add('a new write was lost');
  }

  /**
   * Issues the next write. A leads X. Either owner leads T, with a context read from any member, and Z, with
   * no context.
   */
  private write(world: World): void {
    const { done, members } = world;
    if (done === 0) this.lead(world, 0, NO_ROW);
    if (done === 1)
      for (const { row } of members)
        for (const lead of OWNERS) if (row !== NO_ROW) this.lead(world, lead, row);
    if (done === 2) for (const lead of OWNERS) this.lead(world, lead, NO_ROW);
  }

  private lead(world: World, lead: Node, readState: number): void {
    const write = must(WRITES[world.done], 'a write');
    const context =
      readState === NO_ROW
        ? emptyContext
        : contextOf(this.states.member(readState), this.states.singleAttempt);
    const state = this.states.numberOf(delta(context, siblingOf(write, lead)));
    const { epoch } = memberOf(world, lead);
    const others = NODES.filter((node) => node !== lead && (node !== 2 || write === 'x'));
    const frames = others.reduce((all, to) => withFrame(all, to, epoch, state), world.frames);
    this.add({ ...this.mergeInto(world, lead, state), done: world.done + 1, frames });
  }

  private deliver(world: World): void {
    for (const [to, epoch, state] of world.frames) {
      const own = memberOf(world, to).epoch;
      if (own === epoch || (this.rules.without === 'epoch check' && own > epoch))
        this.add(this.mergeInto(world, to, state));
    }
  }

  /** Sends rows between members. F drops its hint once the owner covers it. */
  private sync(world: World): void {
    for (const [from, to] of SYNC_PAIRS) {
      const { row, epoch } = memberOf(world, from);
      if (row === NO_ROW || world.frames.length >= FRAMES_MAX) continue;
      const frames = withFrame(world.frames, to, epoch, row);
      if (frames !== world.frames) this.add({ ...world, frames });
    }
    const [hint, owner] = [memberOf(world, 2).row, memberOf(world, 1).row];
    if (hint !== NO_ROW && this.states.merged(owner, hint) === owner)
      this.add(withMember(world, 2, { ...memberOf(world, 2), row: NO_ROW }));
  }

  /** Chooses the next epoch. A round can begin at any time, and ends only if the comparison succeeds. */
  private choose(world: World): void {
    const { chosen } = world;
    if (chosen === this.rules.lastEpoch) return;
    const isDecided = chosen % 2 === 1 || this.areEqual(world);
    if (isDecided) this.add({ ...world, chosen: chosen + 1 });
  }

  private areEqual({ members, chosen }: World): boolean {
    if (members.some(({ epoch }) => epoch < chosen)) return false;
    const [a, b, f] = members.map(({ snapshot }) => snapshot);
    return a !== NO_ROW && a === b && (f === NO_ROW || this.rules.without === 'hint check');
  }

  private adopt(world: World): void {
    for (const node of NODES) {
      const member = memberOf(world, node);
      if (member.epoch === world.chosen) continue;
      const epoch = member.epoch + 1;
      const next = { ...member, epoch };
      this.add(
        withMember(world, node, epoch % 2 === 0 ? { ...next, snapshot: member.row } : this.prune(next)),
      );
    }
  }

  /** Prunes the member's row, unless it has changed since the round began. */
  private prune(member: Member): Member {
    const reapEpoch = member.epoch - 1;
    const isUnchanged = member.changedIn < reapEpoch || this.rules.without === 'change check';
    if (member.row === NO_ROW || !isUnchanged) return member;
    const row = this.states.prune(member.row, reapEpoch);
    return row === member.row ? member : { ...member, row, changedIn: member.epoch };
  }

  private mergeInto(world: World, node: Node, state: number): World {
    const member = memberOf(world, node);
    const row = this.states.merged(member.row, state);
    return row === member.row ? world : withMember(world, node, { ...member, row, changedIn: member.epoch });
  }
}

/** Enough for every write to be in flight to some member. */
const FRAMES_MAX = 5;

function memberOf({ members }: World, node: Node): Member {
  return must(members[node], 'a member');
}

function withMember(world: World, node: Node, member: Member): World {
  return { ...world, members: world.members.with(node, member) };
}

function withFrame(frames: World['frames'], to: Node, epoch: number, state: number): World['frames'] {
  const isThere = frames.some((frame) => frame[0] === to && frame[1] === epoch && frame[2] === state);
  return isThere ? frames : [...frames, [to, epoch, state]];
}

describe('reap rounds under every schedule', () => {
  // 217,215 states each.
  // @rule 8
  it.each([true, false])(
    'no schedule of reap rounds resurrects or loses a write (single-attempt: %s)',
    (singleAttempt) => {
      const model = new Model({ singleAttempt, lastEpoch: 5 });
      expect(model.run()).toBeGreaterThan(20_000);
      expect([...model.found]).toEqual([]);
    },
  );

  // @rule 8
  it.each(['epoch check', 'hint check', 'change check'] as const)(
    'the reap model finds a violation when the safeguard "%s" is disabled',
    (without) => {
      const model = new Model({ singleAttempt: true, lastEpoch: 3, without });
      model.run();
      expect([...model.found]).not.toEqual([]);
    },
  );
});
