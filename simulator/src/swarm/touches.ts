import type { ReadResult } from '@circlet/coordinator/core/client.ts';
import { asOf } from '@circlet/shared/causality/expiry.ts';
import { expiryOf } from '@circlet/shared/causality/ttl.ts';
import { liveSiblings, type Sibling, type WriteId } from '@circlet/shared/causality/key-state.ts';
import { decodeState } from '@circlet/shared/causality/state-codec.ts';
import { equalBytes } from '@circlet/shared/codec/bytes.ts';
import { TTL_SECONDS_MAX } from '@circlet/shared/protocol/limits.ts';
import type { Message } from '@circlet/shared/protocol/message.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import type { Copies } from '../checks/copies.ts';
import type { WriteRecord } from '../checks/key-ledger.ts';
import { countsOf } from '../checks/resizes.ts';
import type { ClientCall } from '../world/call.ts';
import type { Calls } from './calls.ts';
import { describeOptions } from './describe.ts';
import type { ClientsOptions, Operation, PlanKey } from './operation.ts';
import type { ResponseChecks } from './response-checks.ts';
import type { Tally } from './tally.ts';

export interface Touch {
  readonly name: string;
  readonly key: PlanKey;
  readonly atMs: number;
  readonly expiresAtMs: number;
  readonly sentMs: number;
  /** The writes that every owner had by then. */
  readonly onAllOwners: ReadonlySet<WriteId>;
  /** The most that its read can have taken, once it is acknowledged. */
  tookMs: number;
  /** When it was acknowledged, if majorities of the owners served it. */
  settledMs: number;
  /** When its client got a response, whether or not it succeeded. */
  endedMs: number;
  /** The values that it has reached, or may have. */
  readonly values: Set<WriteRecord>;
}

/** A touch may leave an expiry that is this much later than its own, plus the time that it took. */
const TOLERANCE_MS = 500;

/**
 * Performs the clients' touches, and checks rule 33: a touch extends no expired value, and strict reads show the expiry of
 * the last one. The ledger checks that it adds and removes no sibling, because to the ledger it is no write.
 */
export class Touches {
  private readonly options: ClientsOptions;
  private readonly calls: Calls;
  private readonly checks: ResponseChecks;
  private readonly tally: Tally;
  private readonly touches: Touch[] = [];

  constructor(options: ClientsOptions, calls: Calls, checks: ResponseChecks, tally: Tally) {
    this.options = options;
    this.calls = calls;
    this.checks = checks;
    this.tally = tally;
    const { world } = options.story;
    world.tap({ from: world.coordinators, kind: 'merge', where: (message) => this.onSent(message) }, 'watch');
  }

  begin(operation: Operation): void {
    const { key, step, client } = operation;
    const { story, watch } = this.options;
    const { ttlSeconds = 0 } = step;
    const atMs = story.wallMs;
    const touch: Touch = {
      name: `${client.name}'s touch ${step.id}`,
      key,
      atMs,
      expiresAtMs: ttlSeconds === 0 ? Number.POSITIVE_INFINITY : atMs + 1000 * ttlSeconds,
      sentMs: story.world.nowMs,
      onAllOwners: writesOnAllOwners(watch.copies, key.key),
      tookMs: 0,
      settledMs: Number.POSITIVE_INFINITY,
      endedMs: Number.POSITIVE_INFINITY,
      values: new Set(),
    };
    this.touches.push(touch);
    const via = this.calls.coordinator(step, 0);
    const roundBefore = story.world.isRunning(via) ? lastRoundOf(story.world.coordinator(via).ring) : 0;
    const claims = this.checks.claimsFor(operation, undefined);
    const options = this.calls.optionsFor(operation);
    this.calls.narrate(
      operation,
      `touch ${key.name} for ${ttlSeconds} s through ${via}${describeOptions(options)}`,
    );
    const send = (onResponse: (call: ClientCall) => void) =>
      story.touch(via, ttlSeconds, { ...options, onResponse });
    this.calls.sendAndWait(operation, via, send, (call) => {
      touch.endedMs = story.world.nowMs;
      if (call.response?.kind === 'read') {
        this.tally.countSuccess(step);
        this.checks.checkRead(key, call.response.read, claims, touch.name);
        this.onAcknowledged(touch, call, call.response.read, lastRoundOf(call.ring) > roundBefore);
      }
      operation.ended();
    });
  }

  /** Checks a get against the touches that followed one another and were all acknowledged before it. */
  checkRead({ key, step }: Operation, call: ClientCall, { state }: ReadResult): void {
    if (!this.isStrict(call, 'r') || this.options.watch.losses.hasAny) return;
    // The tombstone of an expired value keeps its expiry, and so shows whether a sweep has lost a touch.
    for (const sibling of state.siblings) {
      const record = key.ledger.find(sibling.writeId);
      const touches = this.touches.filter(({ values }) => record !== undefined && values.has(record));
      const last = touches.at(-1);
      const areInTurn = touches.every(({ settledMs }, i) => settledMs < (touches[i + 1] ?? call).sentMs);
      // A second lead gives a retried put a later timestamp, and with it a later expiry.
      if (last !== undefined && areInTurn && record?.dots === 1 && !hasExpiryOf(last, sibling))
        this.options.blame(
          'I1',
          `${key.name}: get ${step.id} lacks the expiry that ${last.name} gave ${record.name}`,
        );
    }
  }

  private onAcknowledged(
    touch: Touch,
    call: ClientCall,
    { state, atMs }: ReadResult,
    metRound: boolean,
  ): void {
    const { key, name } = touch;
    touch.tookMs = call.request.quorum.timeoutMs;
    if (this.isStrict(call, 'r') && this.isStrict(call, 'w'))
      touch.settledMs = this.options.story.world.nowMs;
    for (const sibling of liveSiblings(asOf(state, atMs))) {
      const record = key.ledger.find(sibling.writeId);
      const isTouched = hasExpiryOf(touch, sibling);
      // After a reap round the touch reads again, and must not undo what has happened since its first read.
      if (!isTouched && metRound && changedDuring(touch, sibling, record, this.touches)) continue;
      if (record !== undefined) touch.values.add(record);
      if (!isTouched) this.options.blame('I1', `${key.name}: ${name} left a value untouched`);
    }
  }

  private isStrict({ request: { quorum }, ring }: ClientCall, size: 'r' | 'w'): boolean {
    const counts = [ring?.topology.replicas, ring?.resize?.replicas].filter((n) => n !== undefined);
    return !quorum.sloppy && counts.every((n) => 2 * countsOf(quorum, n)[size] > n);
  }

  /** Learns which values a touch has found from the states that its coordinator sends. */
  private onSent(message: Message): false {
    if (message.kind !== 'merge' || this.touches.length === 0) return false;
    const ofKey = this.touches.filter(({ key }) => equalBytes(key.key, message.key));
    const ledger = ofKey[0]?.key.ledger;
    if (ledger === undefined) return false;
    for (const sibling of liveSiblings(decodeState(message.state))) {
      const record = ledger.find(sibling.writeId);
      if (record === undefined || (sibling.packedTtl ?? 0) <= TTL_SECONDS_MAX) continue;
      const endMs = expiryOf(sibling) ?? Number.POSITIVE_INFINITY;
      const senders = ofKey.filter(({ expiresAtMs }) => Math.max(expiresAtMs, sibling.writtenAtMs) === endMs);
      const isKnown = senders.some(({ values }) => values.has(record));
      if (!isKnown && senders.length > 0 && senders.every(({ atMs }) => atMs >= record.expiresMs.last))
        this.options.blame('I2', `${senders[0]?.name} revived ${record.name}, which had expired`);
      for (const { values } of senders) values.add(record);
      ledger.recordTouch(record, endMs);
    }
    return false;
  }
}

/** Whether the value has its expiry from a put or another touch that may have taken effect after this one's first read. */
export function changedDuring(
  touch: Touch,
  sibling: Sibling,
  put: Pick<WriteRecord, 'outcome' | 'okMs'> | undefined,
  touches: readonly Touch[],
): boolean {
  const wasAcknowledged = put?.outcome === 'ok' && put.okMs < touch.sentMs;
  // Age alone settles no put. One that has failed can lie on a single replica for long, where only the second read finds it.
  if (put !== undefined && !wasAcknowledged && !touch.onAllOwners.has(sibling.writeId)) return true;
  return touches.some(
    (other) => other.key === touch.key && other.endedMs >= touch.sentMs && hasExpiryOf(other, sibling),
  );
}

export function writesOnAllOwners(copies: Copies, key: Uint8Array): ReadonlySet<WriteId> {
  const idsOn = (owner: string) =>
    copies.rowOf(owner, key)?.state.siblings.map(({ writeId }) => writeId) ?? [];
  const [first = [], ...others] = copies.ownersOf(key).map(idsOn);
  return new Set(first.filter((id) => others.every((ids) => ids.includes(id))));
}

function hasExpiryOf({ expiresAtMs, tookMs }: Touch, sibling: Sibling): boolean {
  const endMs = expiryOf(sibling) ?? Number.POSITIVE_INFINITY;
  return endMs >= expiresAtMs && endMs <= Math.max(expiresAtMs + tookMs + TOLERANCE_MS, sibling.writtenAtMs);
}

/** Returns the epoch with which the latest reap round began, or 0. */
function lastRoundOf(ring: Ring | undefined): number {
  if (ring === undefined) return 0;
  return ring.topology.reaping === undefined ? ring.lastReapEpoch : ring.topology.epoch;
}
