import { fromLatin1, latin1 } from '@circlet/shared/codec/bytes.ts';
import { type SipKey, siphash } from '@circlet/shared/hash/siphash.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { AtomicExecutor } from '../atomic/atomic-executor.ts';
import type { ActiveRequests } from '../request/active-requests.ts';
import type { Step } from '../step.ts';
import type { Watches } from '../watch/watches.ts';
import type { LockCancellation, LockRequest } from './contract.ts';
import type { LockEnv } from './env.ts';
import { Lock } from './lock.ts';

/** Passes each request of `/v1/locks` to the {@link Lock} of its key. */
export class Locks {
  private readonly env: LockEnv;
  private readonly requests: ActiveRequests;
  private readonly atomic: AtomicExecutor;
  /** By key, as a binary string. */
  private readonly locks = new Map<string, Lock>();

  constructor(step: Step, requests: ActiveRequests, atomic: AtomicExecutor, watches: Watches, key: SipKey) {
    this.requests = requests;
    this.atomic = atomic;
    this.env = {
      step,
      tasks: watches.tasks,
      run: (request, done) => atomic.runForLock(request, done),
      follow: (lockKey, atMs, onBatch) => watches.follow(lockKey, atMs, onBatch),
      respond: (id, response) => {
        requests.close(id);
        // A lock's own requests have negative ids.
        if (id > 0) step.respond(id, response);
      },
      unique: () => hexOf(siphash(key, fromLatin1(`${step.now.wallMs} ${step.nowMs} ${step.nextId()}`))),
    };
  }

  begin(request: LockRequest): void {
    const { id, key, action } = request;
    const failure = this.atomic.admitWrite(id);
    if (failure !== undefined) {
      this.env.respond(id, { kind: 'lock', result: { kind: 'failed', failure } });
      return;
    }
    // A request that waits counts against the limit on waiters instead.
    if (action.kind === 'acquire' && action.waitMs > 0) this.requests.close(id);
    const name = latin1(key);
    const lock = this.locks.get(name) ?? this.open(name, key);
    lock.add(request);
  }

  cancel({ key, request, isRedirected }: LockCancellation): void {
    this.locks.get(latin1(key))?.endWait(request, isRedirected ? 'redirected' : 'gone');
  }

  onTimer(key: FullKey, request: number | undefined): void {
    const lock = this.locks.get(latin1(key));
    if (lock === undefined) return;
    if (request === undefined) this.env.tasks.add(lock);
    else lock.endWait(request, 'timedOut');
  }

  tick(): void {
    for (const lock of this.locks.values()) lock.tick();
  }

  private open(name: string, key: FullKey): Lock {
    const lock: Lock = new Lock(
      this.env,
      key,
      () => this.locks.get(name) === lock && this.locks.delete(name),
    );
    this.locks.set(name, lock);
    return lock;
  }
}

function hexOf(bytes: Uint8Array): string {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('');
}
