import type { Failure, ReadResult } from '@circlet/coordinator/core/client.ts';
import { must } from '@circlet/shared/assert.ts';
import { asOf } from '@circlet/shared/causality/expiry.ts';
import { liveSiblings, type Sibling } from '@circlet/shared/causality/key-state.ts';
import { CLOCK_ERROR_MS } from '@circlet/shared/protocol/limits.ts';
import type { ClientCall } from '../world/call.ts';
import type { HeldContext, ReadClaim, WriteRecord } from '../checks/key-ledger.ts';
import { countsOf } from '../checks/resizes.ts';
import { ownersIn } from '../checks/topologies.ts';
import { valueOf } from '../scenarios/story.ts';
import type { ClientsOptions, Operation, PlanKey } from './operation.ts';
import { clockErrorMs } from './plan.ts';

/**
 * The guarantees of a read that returns a value (`shown`) and of one that returns none (`absent`). "Not
 * found" always needs R owners (rule 7).
 */
export interface Claims {
  readonly shown: ReadClaim;
  readonly absent: ReadClaim;
}

/** A write, with its context and the guarantees for the coordinator's read if it reads first. */
export interface ClaimingWrite extends Operation {
  readonly record: WriteRecord;
  readonly sent: HeldContext | undefined;
  readonly claims: Claims;
}

/** Checks each response to a client against the ledger of its key. */
export class ResponseChecks {
  private readonly options: ClientsOptions;
  /**
   * Whether the clocks are accurate enough to check early expiry. Nodes expire values by their own clocks.
   */
  private readonly areClocksAccurate: boolean;

  constructor(options: ClientsOptions) {
    this.options = options;
    this.areClocksAccurate = clockErrorMs(options.plan) < CLOCK_ERROR_MS;
  }

  /** Returns the guarantees for a request that is sent now. */
  claimsFor({ key, step }: Operation, atLeast: HeldContext | undefined): Claims {
    const { sloppy, r, pr } = step.quorum;
    const { topology, resize } = must(this.options.watch.topologies.newest, 'the cluster has a topology');
    const claim = (ownersUnder: (replicas: number) => number) => {
      const sideOf = (replicas: number) => ({ replicas, owners: Math.min(ownersUnder(replicas), replicas) });
      const { owners, replicas } = sideOf(topology.replicas);
      return key.ledger.claim(atLeast, owners, replicas, resize && sideOf(resize.replicas));
    };
    const absent = claim((replicas) => Math.max(r ?? Math.floor(replicas / 2) + 1, pr ?? 0));
    if (!sloppy) return { absent, shown: absent };
    return {
      absent,
      shown: pr === undefined ? key.ledger.claim(atLeast, pr, topology.replicas) : claim(() => pr),
    };
  }

  /** Checks the result of a read. Returns the context for the client to hold. */
  checkRead({ ledger, name }: PlanKey, reading: ReadResult, claims: Claims, source: string): HeldContext {
    const { context } = reading;
    const state = asOf(reading.state, reading.atMs);
    const claim = state.siblings.some(({ deleted }) => !deleted) ? claims.shown : claims.absent;
    for (const sibling of state.siblings) {
      const record = ledger.find(sibling.writeId);
      // Throws if the body does not match its checksum.
      if (!sibling.deleted) valueOf(sibling);
      if (record !== undefined) this.checkExpiry(record, sibling, reading.atMs, `${name}: ${source}`);
      if (record !== undefined && record.check !== sibling.check && sibling.deleted === record.deleted)
        this.options.blame(
          'I14',
          `${name}: ${source} returned a value for ${record.name} that differs from the one written`,
        );
    }
    const ids = state.siblings.map(({ writeId }) => writeId);
    return ledger.afterGet(ids, context, claim, source, state.history);
  }

  /** Checks that a value is returned until it expires, and never afterwards (rule 21). */
  private checkExpiry(
    { name, deleted, expiresMs }: WriteRecord,
    sibling: Sibling,
    atMs: number,
    source: string,
  ): void {
    if (deleted) return;
    if (!sibling.deleted && atMs >= expiresMs.last)
      this.options.blame('I2', `${source} returned ${name}, which has expired`);
    if (sibling.deleted && atMs < expiresMs.first && this.areClocksAccurate)
      this.options.blame('I1', `${source} returned ${name} as expired too early`);
  }

  /**
   * Checks who took part in a read. An explicit `r`, or any in a cluster without fallbacks, needs that many authoritative replies, from owners or
   * from fallbacks with a hint for the key. "Not found" needs R owners, whether or not `r` is explicit (rule
   * 7).
   */
  checkReadQuorum(
    { key, step, client }: Operation,
    { sentMs, coordinator, request, response, ring }: ClientCall,
  ): void {
    const { sloppy } = step.quorum;
    const { watch, transfers } = this.options;
    const reading = response?.kind === 'read' ? response.read : undefined;
    const hasValue = reading !== undefined && liveSiblings(asOf(reading.state, reading.atMs)).length > 0;
    // Use the coordinator's topology, which may not be the newest.
    const used = must(ring, 'the coordinator has a topology');
    const { r, pr } = countsOf(request.quorum, used.topology.replicas);
    const hasFallbacks = used.topology.members.length > used.topology.replicas;
    const mayDegrade = hasValue && sloppy && step.quorum.r === undefined && hasFallbacks;
    if (mayDegrade && pr === 0) return;
    const hasReplied = (owner: string) =>
      transfers.hasSentAuthoritative(owner, coordinator, key.key, sentMs) &&
      !watch.corruptRows.isSuspectSince(owner, key.key, sentMs);
    const authoritative = ownersIn(used, key.key).filter(hasReplied).length;
    if (authoritative < pr)
      this.options.blame(
        'I6',
        `${key.name}: ${step.verb} ${step.id} with pr=${pr} was answered by ${authoritative} owners`,
      );
    if (mayDegrade) return;
    const holders = hasValue && sloppy ? transfers.holdersFor(coordinator, key.key, sentMs) : 0;
    if (authoritative + holders < r)
      this.options.blame(
        'I6',
        `${key.name}: ${client.name}'s ${step.verb} ${step.id} with r=${r} ${hasValue ? 'returned a value' : 'found nothing'} after ${authoritative + holders} replies`,
      );
  }

  /** Checks that a refused write was refused for a valid reason. */
  checkRefusal({ key, record }: ClaimingWrite, code: Failure['code']): void {
    const { ledger, name } = key;
    const { blame, plan } = this.options;
    if (code === 'too_many_siblings' && ledger.writes.length <= plan.shape.siblingsMax)
      blame(
        'liveness',
        `${name}: ${record.name} got too_many_siblings with only ${ledger.writes.length} writes`,
      );
  }

  /** Checks a delete that found nothing to delete, which needs R owners. */
  checkNothingDeleted({ key, record, claims }: ClaimingWrite): void {
    const live = key.ledger.certainlyLive(claims.absent, record);
    if (live !== undefined)
      this.options.blame('I6', `${key.name}: ${record.name} found nothing, although ${live} exists`);
  }

  /** Checks that a successful write that read first acted on what its read had to find (rule 17). */
  checkCondition({ key, record, step, claims, sent }: ClaimingWrite): void {
    const { ledger, name } = key;
    const { blame } = this.options;
    if (step.condition === 'outdated')
      blame('I6', `${name}: ${record.name} passed a condition that no value meets`);
    if (step.condition === 'exists' && ledger.isCertainlyGone(claims.shown, record))
      blame('I2', `${name}: ${record.name} passed its condition "exists", although no value can exist`);
    const isDelete = step.verb === 'blindDelete' || step.verb === 'delete';
    if (sent !== undefined || record.awaitsContext || step.quorum.sloppy || !isDelete) return;
    const spared = claims.shown.required?.firstNotIn(record.supersedes.copy().add(record.index));
    if (spared !== undefined)
      blame(
        'I6',
        `${name}: ${record.name} does not supersede ${ledger.nameOf(spared)}, which its read had to find`,
      );
  }
}
