import { isAtomicKey } from '@circlet/shared/atomic/key.ts';
import { addressOf, type FrameHeader } from '@circlet/shared/protocol/frame.ts';
import { TIMEOUT_MS_DEFAULT } from '@circlet/shared/protocol/limits.ts';
import type { MessageOf } from '@circlet/shared/protocol/message.ts';
import type { Ticket } from '../admission/admission.ts';
import { weightOfBytes } from '../admission/costs.ts';
import { tenantOf } from '../admission/tenant.ts';
import { Failed, type Flow } from '../flow/flow.ts';
import type { Scheduler } from '../flow/scheduler.ts';
import type { ActiveRequests } from '../request/active-requests.ts';
import type { CoordinatorCycle } from '../cycle.ts';
import type { AtomicKeys, Decided } from './atomic-keys.ts';
import type { AtomicRequest, AtomicResult } from './contract.ts';
import { failed } from './results.ts';
import { scopeOf } from './scope.ts';

/** Runs the requests for single atomic keys, within the same limits as those for ordinary keys. */
export class AtomicExecutor {
  private readonly cycle: CoordinatorCycle;
  private readonly scheduler: Scheduler;
  private readonly requests: ActiveRequests;
  private readonly keys: AtomicKeys;

  constructor(cycle: CoordinatorCycle, scheduler: Scheduler, requests: ActiveRequests, keys: AtomicKeys) {
    this.cycle = cycle;
    this.scheduler = scheduler;
    this.requests = requests;
    this.keys = keys;
  }

  begin(request: AtomicRequest): void {
    const quorum = this.requests.majority(request.timeoutMs);
    const ticket = this.requests.open(
      request,
      tenantOf(request.caller, request.key),
      quorum,
      writeBytesOf(request),
    );
    if (ticket instanceof Failed) return this.respond(request, failed(ticket.failure));
    this.scheduler.start(this.serve(request, ticket, quorum.w), (ended) =>
      this.respond(request, ended instanceof Failed ? failed(ended.failure) : ended.result),
    );
  }

  private *serve(request: AtomicRequest, ticket: Ticket, owners: number): Flow<Decided> {
    const { key, action } = request;
    const scope = scopeOf(request, request, this.cycle.nowMs);
    const { timeoutMs, deadlineMs } = scope;
    const kind = action.kind === 'get' ? 'read' : 'write';
    const weight = 1 + weightOfBytes(writeBytesOf(request) ?? 0);
    yield* this.requests.dispatcher.dispatch(ticket, {
      kind,
      key,
      owners,
      weight,
      following: weight - 1,
      timeoutMs,
      deadlineMs,
    });
    return yield* this.keys.run(scope, key, action);
  }

  /** Gets keys that a node has found expired, which deletes their values (rule 41). */
  sweep(from: FrameHeader, { id, expiredMs, keys }: MessageOf<'sweepAtomic'>): void {
    if (!keys.every(isAtomicKey)) return;
    const { cycle, scheduler } = this;
    const scope = scopeOf('internal', { atMs: expiredMs, timeoutMs: TIMEOUT_MS_DEFAULT }, cycle.nowMs);
    scheduler.start(scheduler.all(keys.map((key) => this.keys.get(scope, key))), (reads) => {
      const differing = [...keys.keys()].filter((i) => reads instanceof Failed || reads[i] instanceof Failed);
      cycle.send(addressOf(from), { kind: 'sweepAck', id, differing });
    });
  }

  private respond({ id }: AtomicRequest, result: AtomicResult): void {
    const reports = this.requests.close(id);
    this.cycle.respond(
      id,
      reports === undefined ? { kind: 'atomic', result } : { kind: 'atomic', result, reports },
    );
  }
}

function writeBytesOf({ key, action }: AtomicRequest): number | undefined {
  if (action.kind === 'get') return undefined;
  if (action.kind === 'put') return key.length + action.body.length;
  return key.length + (action.kind === 'patch' ? action.patch.length : 0);
}
