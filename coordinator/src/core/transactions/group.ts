import { assert, must } from '@circlet/shared/assert.ts';
import { equalBytes, fromLatin1 } from '@circlet/shared/codec/bytes.ts';
import { SMALL_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import type { Turn } from '@circlet/shared/protocol/coordinator-node/transaction-step.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import { majorityOf } from '@circlet/shared/ring/too-few-members.ts';
import { roomForUpdates } from '@circlet/shared/transaction/steps.ts';
import type { Lane } from '../atomic/lanes.ts';
import { lastStartOf, type Scope } from '../atomic/scope.ts';
import { contended, type Failure } from '../client.ts';
import { callback, caught, Failed, type Flow, unlessFailed } from '../flow/flow.ts';
import { Attempt, type AttemptOptions, type AttemptResult, type BlockedKey } from './attempt.ts';
import { primaryOf, type TransactionResult } from './contract.ts';
import { Copies } from './copies.ts';
import type { GroupMember, TransactionEnv } from './env.ts';
import type { QueueEntry } from './key-queues.ts';
import { FailedAt } from './results.ts';

/** All updates are stored in the primary, and go to each of its replicas. */
const GROUP_BYTES_MAX = 256 * 1024;
/**
 * A key that only followers need gets this long, or on slow disks this many times what the primary took.
 * That outlasts the backlog of a slower lead. A hold that is given up costs that lead a drop and another hold, which adds to its backlog.
 */
const FOLLOWERS_KEY = { ms: 1_000, primaries: 8 };
/**
 * The holds should take at most this long, which is below the backlog at which a node refuses to lead, and at most this share of
 * the timeout. But on slow disks even a few take this many times what the primary took.
 */
const HOLDS = { ms: 400, share: 1 / 5, primaries: 6 };

/**
 * One attempt for the transaction that is first in its queues, the leader, and for those that wait for its keys (rule 59).
 *
 *    hold the primary --> hold the others --> run each member in memory --> commit what they have left
 *
 * Its intents are those of an ordinary attempt, which ends them. Until a follower has run, it only waits in its queues, and
 * can be refused like any other.
 */
export class Group {
  private readonly env: TransactionEnv;
  private readonly leader: GroupMember;
  private readonly entry: QueueEntry<GroupMember>;
  private readonly options: AttemptOptions;
  /** The leader's come first, in its order. */
  private readonly keys: readonly FullKey[];
  private readonly primary: number;
  private readonly lane: Lane;
  private readonly attempt: Attempt;
  /** Those that it has run. */
  private readonly members: GroupMember[] = [];
  /** The flows that wait for the commit. */
  private readonly waiting: (() => void)[] = [];
  private decision: AttemptResult | Failed | undefined;

  /** The entry has the keys of its followers too. `options` are those of the leader's own attempt. */
  constructor(
    env: TransactionEnv,
    leader: GroupMember,
    entry: QueueEntry<GroupMember>,
    options: AttemptOptions,
  ) {
    this.env = env;
    this.leader = leader;
    this.entry = entry;
    this.options = options;
    const own = options.operations.map(({ key }) => key);
    this.keys = [...own, ...entry.borrowed.map((name) => fromLatin1(name))];
    // With the busiest key first, a group that another coordinator blocks has held nothing.
    const lengths = own.map((key) => env.queues.lengthOf(key));
    this.primary = lengths.indexOf(Math.max(...lengths));
    this.lane = env.keys.lanes.take(this.keyAt(this.primary));
    this.attempt = new Attempt(env, {
      ...options,
      operations: this.keys.map((key) => ({ key, action: { kind: 'hold' } })),
      primary: this.primary,
      writer: this.lane.writer,
    });
  }

  /** Those of the leader. */
  get blockedKeys(): readonly BlockedKey[] {
    return this.attempt.blockedKeys.filter(({ operation }) => this.isLeaders(operation));
  }

  /** Returns the leader's result. That is also `blocked` if the leader must make its next attempt alone. */
  *decide(): Flow<AttemptResult> {
    const copies = yield* caught(this.hold());
    if (copies === 'blocked') return 'blocked';
    if (copies instanceof Failed || !(yield* this.runMembers(copies))) {
      // A leader that is out of time fails by itself, and the next one leads its followers.
      if (copies instanceof Failed && this.env.cycle.nowMs >= lastStartOf(this.leader.scope)) throw copies;
      // One whose client has gone fails by itself too, and that is no miss of theirs.
      if (this.leader.scope.client?.isDisconnected === true) return 'blocked';
      // Alone, the leader gets its own result. A delete needs no free space, for example, and a hold does.
      recordMiss(this.env.queues.followersOf(this.entry));
      this.entry.grouping = 'runsAlone';
      return 'blocked';
    }
    this.commit(copies);
    return yield* must(this.leader.share, 'the leader has run').result();
  }

  /** As for an attempt. All keys pass on together, with the primary, or the next group would fall into pieces. */
  *cleanUp(turn: Turn | undefined, onSending?: () => void): Flow<void> {
    yield* this.untilDecided();
    this.lane.release();
    const primary = this.keyAt(this.primary);
    yield* this.attempt.cleanUp(turn, (key) => (equalBytes(key, primary) ? onSending?.() : undefined));
  }

  /** Holds the leader's keys, or fails. If any other key is blocked or silent, the group goes on without those that need it. */
  private *hold(): Flow<Copies | 'blocked'> {
    const { attempt, primary, env } = this;
    const { scope } = this.leader;
    const beganMs = env.cycle.nowMs;
    const first = yield* attempt.prepare(primary);
    if (first.reply.verdict === 'blocked') return 'blocked';
    if (first.reply.verdict !== 'prepared') throw new FailedAt(NO_ROOM, primary);

    const { nowMs } = env.cycle;
    const primaryMs = nowMs - beganMs;
    const forMs = Math.max(FOLLOWERS_KEY.ms, FOLLOWERS_KEY.primaries * primaryMs);
    // The leader keeps half of its time for the commit.
    const spareMs = (scope.deadlineMs - nowMs) / 2;
    const untilMs = nowMs + Math.min(forMs, spareMs);
    const others = [...this.keys.keys()].filter((i) => i !== primary);
    const rest = yield* env.scheduler.all(
      others.map((i) => (this.isLeaders(i) ? attempt.prepare(i) : attempt.prepareUntil(i, untilMs))),
    );
    const allowedMs = Math.max(
      Math.min(HOLDS.ms, HOLDS.share * scope.timeoutMs),
      HOLDS.primaries * primaryMs,
    );
    // A late hold counts half. After a tiny group the pace would seem fast, and the next leader would begin too late again.
    const held = this.keys.length - rest.filter((each) => each instanceof Failed).length / 2;
    env.queues.paceOf(this.entry)?.recordHolds(held, env.cycle.nowMs - nowMs, allowedMs);

    const copies = new Copies(attempt.id);
    const missed = new Set<QueueEntry<GroupMember>>();
    for (const [i, prepare] of rest.toSpliced(primary, 0, first).entries()) {
      const key = this.keyAt(i);
      const verdict = prepare instanceof Failed ? 'failed' : prepare.reply.verdict;
      if (verdict === 'prepared') copies.add(key, unlessFailed(prepare));
      else if (verdict === 'blocked') continue;
      else if (this.isLeaders(i)) throw prepare instanceof Failed ? prepare : new FailedAt(NO_ROOM, i);
      else for (const follower of env.queues.waitingFor(key)) missed.add(follower);
    }
    recordMiss(missed);
    return this.blockedKeys.length > 0 ? 'blocked' : copies;
  }

  /** Runs the leader, and then all that wait only for keys that are held. Returns false if even the leader finds no room. */
  private *runMembers(copies: Copies): Flow<boolean> {
    const { queues } = this.env;
    const atPrimary = must(this.attempt.values[this.primary], 'the primary is held');
    const bytesMax = Math.min(GROUP_BYTES_MAX, roomForUpdates(atPrimary, this.keys));
    if (!(yield* this.run(this.leader, copies, bytesMax))) return false;
    for (const entry of queues.followersOf(this.entry)) {
      const member = entry.transaction;
      if (!member.request.operations.every(({ key }) => copies.has(key))) continue;
      if (bytesMax - copies.bytes < SMALL_BYTES_MAX) break;
      // A large member would leave room for few others, and the holds of their keys would be wasted again and again.
      if (yield* this.run(member, copies, SMALL_BYTES_MAX)) queues.takeAlong(entry);
      else entry.grouping = 'runsAlone';
    }
    assert(copies.bytes <= bytesMax, "the updates fit into the primary's sibling");
    return true;
  }

  private *run(member: GroupMember, copies: Copies, roomBytes: number): Flow<boolean> {
    const { request, scope } = member;
    const { operations, identity } = request;
    const primary = primaryOf(operations);
    const writer = { identity, lane: 0, number: 0 };
    const options = { scope, operations, primary, writer, trace: '', number: 0, leaseMs: 0, turn: undefined };
    const attempt = new Attempt(this.env, options, copies);
    const result = yield* caught(attempt.decide());
    const { key } = must(operations[primary], 'a transaction has a key');
    if (typeof result === 'string' || result instanceof Failed) {
      copies.undoMember();
      return false;
    }
    if (!copies.endMember(key, roomBytes)) return false;
    assert(member.share === undefined, 'a transaction is a member of one group at a time');
    this.members.push(member);
    member.share = {
      values: attempt.values,
      result: () => this.onceCommitted(result, scope),
      report: () => ({ size: this.members.length, trace: this.options.trace }),
    };
    return true;
  }

  /** The commit runs by itself, with the time of the member that has most, because the leader may have least. */
  private commit({ updates }: Copies): void {
    assert(this.members[0] === this.leader, 'a group commits only with its leader');
    const deadlineMs = Math.max(...this.members.map(({ scope }) => scope.deadlineMs));
    this.env.scheduler.start(
      this.attempt.commit({ ...this.leader.scope, deadlineMs }, updates),
      (decision) => {
        this.decision = decision;
        for (const resume of this.waiting.splice(0)) resume();
      },
    );
  }

  /**
   * No result stands before the commit, not even a refusal: it may rest on an earlier member's write, or on holds that another
   * coordinator has ended. Each member waits only until its own deadline.
   */
  private *onceCommitted(
    result: TransactionResult,
    { deadlineMs }: Scope,
  ): Flow<TransactionResult | 'aborted'> {
    // Whatever becomes of the commit, a member that writes nothing has had no effect.
    const writes = result.kind === 'committed' && result.revision !== undefined;
    const late = (): Failed => new Failed(writes ? this.timeout : contended('none'));
    yield* this.env.scheduler.until(deadlineMs, this.untilDecided(), late);
    const decision = must(this.decision, 'the commit has ended');
    if (typeof decision === 'string') return 'aborted';
    if (!(decision instanceof Failed) && decision.kind === 'committed') return result;
    if (!writes) return 'aborted';
    throw new Failed(decision instanceof Failed ? decision.failure : this.timeout);
  }

  private *untilDecided(): Flow<void> {
    if (this.members.length > 0 && this.decision === undefined)
      yield* callback<void>((done) => this.waiting.push(done));
  }

  private get timeout(): Failure {
    const need = majorityOf(this.env.ring().topology.replicas);
    return { code: 'timeout', need, got: 0, from: 'owners', outcome: 'unknown' };
  }

  private isLeaders(index: number): boolean {
    return index < this.options.operations.length;
  }

  private keyAt(index: number): FullKey {
    return must(this.keys[index], 'a key of the group');
  }
}

/**
 * A follower whose key is silent must run alone, or every later group would wait for that key too. It gets a second chance,
 * because one pause of the nodes silences the keys of all followers.
 */
function recordMiss(followers: Iterable<QueueEntry<GroupMember>>): void {
  for (const entry of followers) entry.grouping = entry.grouping === 'mayJoin' ? 'missedOnce' : 'runsAlone';
}

/** The key has no room for a hold or for the group's receipt. */
const NO_ROOM = contended('none');
