import type { Failure, ReadResult } from '@circlet/coordinator/core/client.ts';
import { must } from '@circlet/shared/assert.ts';
import { asOf } from '@circlet/shared/causality/expiry.ts';
import { liveSiblings, type Sibling } from '@circlet/shared/causality/key-state.ts';
import { CLOCK_ERROR_MS } from '@circlet/shared/protocol/limits.ts';
import type { ClientCall } from '../world/call.ts';
import type { HeldContext, ReadClaim, WriteRecord } from '../checks/key-ledger.ts';
import { ownersIn } from '../checks/topologies.ts';
import { valueOf } from '../scenarios/story.ts';
import type { ClientsOptions, Operation, PlanKey } from './operation.ts';
import { clocksErrMs } from './plan.ts';

/** What a read may rely on when it shows something, and when it shows nothing: that needs R owners always (rule 7). */
export interface Claims {
  readonly shown: ReadClaim;
  readonly absent: ReadClaim;
}

/** A write with what it was sent with, and what it had to find if its coordinator read first. */
export interface ClaimingWrite extends Operation {
  readonly record: WriteRecord;
  readonly sent: HeldContext | undefined;
  readonly claims: Claims;
}

/** What clients are told, held against what must follow from all that was told before. */
export class AnswerChecks {
  private readonly options: ClientsOptions;
  /** Members take away what has expired by their own clocks, which are not far off. */
  private readonly isTimeSure: boolean;

  constructor(options: ClientsOptions) {
    this.options = options;
    this.isTimeSure = clocksErrMs(options.plan) < CLOCK_ERROR_MS;
  }

  /** As of now: whoever asks next may rely on it. */
  claimsFor({ key, step }: Operation, atLeast: HeldContext | undefined): Claims {
    const { sloppy, r, pr } = step.quorum;
    const majority = Math.floor(this.options.plan.shape.replicas / 2) + 1;
    const firm = Math.max(r ?? majority, pr ?? 0);
    const absent = key.ledger.claim(atLeast, firm, key.owners);
    return { absent, shown: sloppy ? key.ledger.claim(atLeast, pr, key.owners) : absent };
  }

  /** What a read showed, as its client may use it. */
  reading({ ledger, name }: PlanKey, reading: ReadResult, claims: Claims, who: string): HeldContext {
    const { context } = reading;
    const state = asOf(reading.state, reading.atMs);
    const claim = state.siblings.some(({ deleted }) => !deleted) ? claims.shown : claims.absent;
    for (const sibling of state.siblings) {
      const record = ledger.find(sibling.writeId);
      // Throws when the body does not match its check.
      if (!sibling.deleted) valueOf(sibling);
      if (record !== undefined) this.expiry(record, sibling, reading.atMs, `${name}: ${who}`);
      if (record !== undefined && record.check !== sibling.check && sibling.deleted === record.deleted)
        this.options.blame(
          'I14',
          `${name}: ${who} returned another value of ${record.name} than was written`,
        );
    }
    const ids = state.siblings.map(({ writeId }) => writeId);
    return ledger.afterGet(ids, context, claim, who, state.history);
  }

  /** A value is there until it expires, and then for nobody (rule 21). */
  private expiry(
    { name, deleted, expiresMs }: WriteRecord,
    sibling: Sibling,
    atMs: number,
    who: string,
  ): void {
    if (deleted) return;
    if (!sibling.deleted && atMs >= expiresMs.last)
      this.options.blame('I2', `${who} returned ${name}, which has expired`);
    if (sibling.deleted && atMs < expiresMs.first && this.isTimeSure)
      this.options.blame('I1', `${who} returned ${name} as if it had expired`);
  }

  /**
   * An `r` that the client named is that many who can vouch: owners, and fallbacks that hold the key. "Not found" is as many
   * owners whatever was named (rule 7).
   */
  vouchers(
    { key, step, client }: Operation,
    { sentMs, coordinator, request, response, ring }: ClientCall,
  ): void {
    const { sloppy } = step.quorum;
    const { watch, transfers } = this.options;
    const reading = response?.kind === 'read' ? response.read : undefined;
    const isThere = reading !== undefined && liveSiblings(asOf(reading.state, reading.atMs)).length > 0;
    const { r, pr } = request.quorum;
    const givesWay = isThere && sloppy && step.quorum.r === undefined;
    if (givesWay && pr === 0) return;
    const hasVouched = (owner: string) =>
      transfers.hasSentAuthoritative(owner, coordinator, key.key, sentMs) &&
      !watch.corruptRows.isSuspectSince(owner, key.key, sentMs);
    // Those of the coordinator's topology: it may not have heard of the newest.
    const vouching = ownersIn(must(ring, 'it knows the cluster'), key.key).filter(hasVouched).length;
    if (vouching < pr)
      this.options.blame(
        'I6',
        `${key.name}: ${step.verb} ${step.id} with pr=${pr} was answered by ${vouching}`,
      );
    if (givesWay) return;
    const holders = isThere && sloppy ? transfers.holdersFor(coordinator, key.key, sentMs) : 0;
    if (vouching + holders < r)
      this.options.blame(
        'I6',
        `${key.name}: ${client.name}'s ${step.verb} ${step.id} with r=${r} ${isThere ? 'was answered' : 'found nothing, said'} by ${vouching + holders}`,
      );
  }

  /** What is refused must be refused for a reason. */
  refusal({ key, record, step, claims, sent }: ClaimingWrite, code: Failure['code']): void {
    const { ledger, name } = key;
    const { blame, plan } = this.options;
    if (code === 'too_many_siblings' && ledger.writes.length <= plan.shape.siblingsMax)
      blame('liveness', `${name}: ${record.name} is one sibling too many of ${ledger.writes.length} writes`);
    if (code !== 'precondition_failed' || sent !== undefined) return;
    const there = ledger.certainlyLive(claims.absent, record);
    if (step.condition === 'exists' && there !== undefined)
      blame('liveness', `${name}: ${record.name} was to replace something, and ${there} is there`);
    if (step.condition === 'absent' && ledger.isCertainlyGone(claims.shown, record))
      blame('liveness', `${name}: ${record.name} was to be the first, and nothing can be there`);
  }

  /** A delete that found nothing: R owners said so. */
  nothing({ key, record, claims }: ClaimingWrite): void {
    const there = key.ledger.certainlyLive(claims.absent, record);
    if (there !== undefined)
      this.options.blame('I6', `${key.name}: ${record.name} found nothing, and ${there} is there`);
  }

  /** What a write that read first had to find, whatever it was told (rule 17). */
  condition({ key, record, step, claims, sent }: ClaimingWrite): void {
    const { ledger, name } = key;
    const { blame } = this.options;
    if (step.condition === 'absent') {
      const there = ledger.certainlyLive(claims.absent, record);
      if (there !== undefined)
        blame('I6', `${name}: ${record.name} was to be the first, and ${there} is there`);
    }
    if (step.condition === 'exists' && ledger.isCertainlyGone(claims.shown, record))
      blame('I2', `${name}: ${record.name} was to replace something, and nothing can be there`);
    const isDelete = step.verb === 'blindDelete' || step.verb === 'delete';
    if (
      sent !== undefined ||
      record.awaitsContext ||
      step.quorum.sloppy ||
      (step.condition === undefined && !isDelete)
    )
      return;
    const spared = claims.shown.required?.firstNotIn(record.supersedes.copy().add(record.index));
    if (spared !== undefined)
      blame('I6', `${name}: ${record.name} does not replace ${ledger.nameOf(spared)}, which it had to find`);
  }
}
