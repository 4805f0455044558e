import { isAtomicKey } from '@circlet/shared/atomic/key.ts';
import { addressOf, type FrameHeader } from '@circlet/shared/protocol/frame.ts';
import { TIMEOUT_MS_DEFAULT } from '@circlet/shared/protocol/limits.ts';
import type { MessageOf } from '@circlet/shared/protocol/message.ts';
import { Failed } from '../flow/flow.ts';
import type { Scheduler } from '../flow/scheduler.ts';
import type { ActiveRequests } from '../request/active-requests.ts';
import type { Cycle } from '../cycle.ts';
import type { AtomicKeys } from './atomic-keys.ts';
import type { AtomicRequest, AtomicResult } from './contract.ts';
import { failed } from './results.ts';
import { scopeOf } from './scope.ts';

/** Runs the requests for single atomic keys, within the same limits as those for ordinary keys. */
export class AtomicExecutor {
  private readonly cycle: Cycle;
  private readonly scheduler: Scheduler;
  private readonly requests: ActiveRequests;
  private readonly keys: AtomicKeys;

  constructor(cycle: Cycle, scheduler: Scheduler, requests: ActiveRequests, keys: AtomicKeys) {
    this.cycle = cycle;
    this.scheduler = scheduler;
    this.requests = requests;
    this.keys = keys;
  }

  begin(request: AtomicRequest): void {
    const { key, action, timeoutMs } = request;
    const refusal = this.requests.open(request, this.requests.majority(timeoutMs), writeBytesOf(request));
    if (refusal !== undefined) return this.respond(request, failed(refusal));
    this.scheduler.start(this.keys.run(scopeOf(request, request, this.cycle.nowMs), key, action), (ended) =>
      this.respond(request, ended instanceof Failed ? failed(ended.failure) : ended.result),
    );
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
