import { type Failure, type FinalRefusal, overloaded } from '../client.ts';
import type { Shortfall } from '../request/quorum.ts';
import type { RequestFailure } from '../rpc/operation.ts';
import type { Leads } from './leads.ts';
import type { Replication } from './replication.ts';

/** Whether every other lead would refuse the write too. */
export function isFinal(failure: RequestFailure): failure is FinalRefusal {
  return (
    failure === 'too_many_siblings' ||
    failure === 'history_full' ||
    failure === 'idempotency_mismatch' ||
    failure === 'sequence_passed'
  );
}

export function unavailable(
  leads: Leads,
  replication: Replication,
  from: Shortfall['from'] = 'any',
): Extract<Failure, Shortfall> {
  return {
    ...replication.shortfall(leads.wasAnyAsked, from),
    code: 'quorum_unavailable',
    outcome: leads.outcome,
  };
}

export function failureOfRefusal(leads: Leads, replication: Replication, code: FinalRefusal): Failure {
  // An earlier attempt may have succeeded, and this refusal does not undo it.
  return leads.outcome === 'none' ? { code } : { ...unavailable(leads, replication), refusal: code };
}

export function failureWithoutLead(leads: Leads, replication: Replication): Failure {
  const { refusals, outcome } = leads;
  if (refusals.includes('internal')) return { code: 'internal', outcome: 'unknown' };
  if (outcome === 'none' && refusals.every((refusal) => refusal === 'busy')) return overloaded('none');
  return unavailable(leads, replication);
}

export function failureAtDeadline(leads: Leads, replication: Replication): Failure {
  if (leads.outcome !== 'none') return { ...unavailable(leads, replication), code: 'timeout' };
  return leads.wasAnyBehind ? { code: 'stale_replicas', outcome: 'none' } : unavailable(leads, replication);
}
