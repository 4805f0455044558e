import type { Grant, LockAction, LockResult } from '@circlet/coordinator/core/locks/contract.ts';
import { contenderId, HANDOVER_SECONDS } from '@circlet/shared/atomic/lock-format.ts';
import { atomicKeyNamed } from '../../scenarios/atomic-calls.ts';
import type { HttpRun } from '../buckets/http-run.ts';
import type { Draw } from '../draw.ts';
import type { LockWorkload } from '../plan.ts';
import type { Turn, Turns } from './turns.ts';

const KEY = atomicKeyNamed('lock');
/** As in the real clients. */
const ATTEMPT_MS = 7_000;
const TRUSTED = 0.9;

/** A client of `/v1/locks`, with the part of the HTTP layer that ends a wait and takes back an unheard grant. */
export class LockClient {
  private readonly name: string;
  private readonly run: HttpRun;
  private readonly draw: Draw;
  private readonly turns: Turns;
  private readonly workload: LockWorkload;
  private count = 0;

  constructor(name: string, run: HttpRun, draw: Draw, turns: Turns, workload: LockWorkload) {
    this.name = name;
    this.run = run;
    this.draw = draw;
    this.turns = turns;
    this.workload = workload;
  }

  private get nowMs(): number {
    return this.run.gateways.world.nowMs;
  }

  /** Waits for the lock or gives up, works, and releases the lock. During faults it sometimes dies instead. */
  async takeTurn(): Promise<void> {
    const { draw, turns } = this;
    const turn = turns.begin(`${this.name}.${++this.count}`, this.nowMs);
    const ttlSeconds = draw.pick([3, 5]);
    const hex = Array.from({ length: 16 }, () => draw.between(0, 15).toString(16)).join('');
    const contender = contenderId(hex, ttlSeconds);
    const grant = await this.acquire(turn, contender, ttlSeconds);
    if (grant !== undefined) await this.work(turn, grant, ttlSeconds);
    const isDead = !turns.isCalm && draw.chance(0.1);
    turns.end(turn, this.nowMs);
    if (isDead) return;
    const byName = grant === undefined || draw.chance(0.2);
    await this.send(turn, byName ? { kind: 'giveUp', contender } : { kind: 'release', holder: grant.holder });
  }

  private async acquire(turn: Turn, contender: string, ttlSeconds: number): Promise<Grant | undefined> {
    const { draw } = this;
    const giveUpMs = this.nowMs + (draw.chance(this.workload.giveUpChance) ? draw.scale(1, 2_000) : 60_000);
    const takesShortLease = draw.chance(0.5);
    let waitMs = draw.pick([0, 0, 5_000]);
    while (this.nowMs < giveUpMs) {
      const sentMs = this.nowMs;
      const action = {
        kind: 'acquire',
        contender,
        isRepeatable: true,
        ttlSeconds,
        waitMs,
        takesShortLease,
        value: `${turn.name} 0`,
      } as const;
      // A hedge: the client uses only one of the two responses.
      if (waitMs === 0 && draw.chance(0.1)) this.run.begin(this.send(turn, action, draw.share() * 5));
      turn.waiting = { sentMs, untilMs: Math.min(giveUpMs, sentMs + waitMs) };
      const result = await this.send(turn, action, Math.min(waitMs + ATTEMPT_MS, giveUpMs - sentMs));
      const ownsUntilMs = result?.kind === 'granted' ? leaseEnd(sentMs, result, ttlSeconds) : 0;
      if (result?.kind === 'granted' && ownsUntilMs > this.nowMs) {
        this.turns.onGrant(turn, result, this.nowMs);
        Object.assign(turn, { waiting: undefined, ownsUntilMs });
        return result;
      }
      turn.waiting = undefined;
      if (result?.kind !== 'held')
        await this.run.gateways.wait(Math.min(200, Math.max(0, giveUpMs - this.nowMs)));
      waitMs = draw.pick([1_000, 5_000, 20_000]);
    }
    return undefined;
  }

  private async work(turn: Turn, { holder, token }: Grant, ttlSeconds: number): Promise<void> {
    const endMs = this.nowMs + this.draw.scale(1, this.workload.holdMsMax);
    for (let sequence = 1; ; sequence++) {
      await this.run.gateways.wait(Math.max(0, Math.min(endMs - this.nowMs, (ttlSeconds * 1_000) / 3)));
      if (this.nowMs >= endMs || this.nowMs >= turn.ownsUntilMs) return;
      const sentMs = this.nowMs;
      const value = { text: `${turn.name} ${sequence}`, sequence };
      const result = await this.send(turn, { kind: 'renew', holder, ttlSeconds, value }, 1_000);
      if (result?.kind === 'lost') this.turns.onLost(turn, this.nowMs);
      if (result?.kind !== 'granted' || this.nowMs >= turn.ownsUntilMs) continue;
      if (result.token !== token) this.run.blame('I19', `a renewal changes the token of ${turn.name}`);
      if (result.value !== value.text)
        this.run.blame('I19', `a renewal does not set the value of ${turn.name}`);
      turn.ownsUntilMs = leaseEnd(sentMs, result, ttlSeconds);
    }
  }

  /** Resolves with undefined if the client hangs up first. */
  private async send(
    { name }: Turn,
    action: LockAction,
    limitMs = ATTEMPT_MS,
  ): Promise<LockResult | undefined> {
    const { gateways, narrate, count } = this.run;
    const { world } = gateways;
    const via = this.draw.pick(world.coordinators);
    if (!world.isRunning(via)) return undefined;
    const submit = (sent: LockAction, onResult: (result: LockResult) => void) =>
      world.submitLock(via, { key: KEY, action: sent, atMs: Math.floor(world.wallMs(via)) }, ({ result }) =>
        onResult(result),
      );
    const { promise, resolve } = Promise.withResolvers<LockResult>();
    let hasHungUp = false;
    narrate(
      `${name} sends ${action.kind} through ${via}${'waitMs' in action ? `, for ${action.waitMs} ms` : ''}`,
    );
    const cancel = submit(action, (result) => {
      narrate(`${name} ${hasHungUp ? 'misses' : 'gets'} ${result.kind} from ${via}`);
      count(`lock ${result.kind}`);
      this.turns.onResult(name, result);
      gateways.wake();
      resolve(result);
      if (hasHungUp && result.kind === 'granted' && result.undo !== undefined && world.isRunning(via))
        submit({ kind: 'release', holder: result.holder, etag: result.undo }, () => undefined);
    });
    const result = await Promise.race([promise, gateways.wait(limitMs)]);
    hasHungUp = result === undefined;
    // A proxy can hide that the client has gone.
    if (hasHungUp && (this.turns.isCalm || this.draw.chance(0.8))) cancel(false);
    return result;
  }
}

function leaseEnd(sentMs: number, { waitedMs, isShort }: Grant, ttlSeconds: number): number {
  return sentMs + waitedMs + TRUSTED * (isShort ? HANDOVER_SECONDS : ttlSeconds) * 1_000;
}
