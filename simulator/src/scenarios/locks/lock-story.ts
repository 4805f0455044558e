import type {
  Acquire,
  Grant,
  HolderView,
  LockAction,
  LockResult,
} from '@circlet/coordinator/core/locks/contract.ts';
import { holderOf, phaseOf } from '@circlet/coordinator/core/locks/ownership.ts';
import { must } from '@circlet/shared/assert.ts';
import { contenderId, LOCK_QUEUE_PREFIX } from '@circlet/shared/atomic/lock-format.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { Command, Json } from '../../checks/atomic/model.ts';
import type { World } from '../../world/world.ts';
import { AtomicCalls } from '../atomic/atomic-story.ts';
import { atomicKeyNamed } from '../atomic-calls.ts';

export interface LockCall {
  result: LockResult | undefined;
  /** Ends the wait as a closed connection does, or as a coordinator that shuts down. */
  cancel(isRedirected?: boolean): void;
}

/** Long enough for a request to get its place, and for a handover. */
export const PROMPT_MS = 150;
const RESULT_MS_MAX = 120_000;

/** Returns the id of the contender with this name, which is one word of up to eight letters. */
export function idOf(name: string, ttlSeconds = 600): string {
  return contenderId(Buffer.from(name.padEnd(8)).toString('hex'), ttlSeconds);
}

/** A cluster with the coordinators p, q and r, and the requests for one of its locks. */
export class LockStory {
  readonly world: World;
  private readonly atomic = new AtomicCalls({ skew: () => ({ monoMs: 0, wallMs: 1.8e12 }) });
  private readonly key: FullKey;

  constructor(name = 'lock') {
    this.world = this.atomic.world;
    this.key = atomicKeyNamed(name);
  }

  get wallMs(): number {
    return this.atomic.story.wallMs;
  }

  send(via: string, action: LockAction): LockCall {
    const request = { key: this.key, action, atMs: this.wallMs };
    const cancel = this.world.submitLock(via, request, ({ result }) => (call.result = result));
    const call: LockCall = { result: undefined, cancel: (isRedirected = false) => cancel(isRedirected) };
    return call;
  }

  acquire(
    via: string,
    name: string,
    { waitMs = 0, ttlSeconds = 600, takesShortLease = false, reserveMs, value }: Partial<Acquire> = {},
  ): LockCall {
    return this.send(via, {
      kind: 'acquire',
      contender: idOf(name, ttlSeconds),
      isRepeatable: true,
      ttlSeconds,
      waitMs,
      takesShortLease,
      reserveMs,
      value,
    });
  }

  /** Sends a request that waits, and runs until it has its place. */
  queue(via: string, name: string, waitMs = 60_000): LockCall {
    const call = this.acquire(via, name, { waitMs });
    this.world.run(PROMPT_MS);
    return call;
  }

  /** Runs until the call has a result, for at most `withinMs`. */
  result(call: LockCall, withinMs = RESULT_MS_MAX): LockResult | undefined {
    this.world.until(() => call.result !== undefined, withinMs);
    return call.result;
  }

  granted(call: LockCall, withinMs = PROMPT_MS): Grant {
    const result = this.result(call, withinMs);
    if (result?.kind !== 'granted')
      throw new Error(`expected a grant within ${withinMs} ms, got ${result?.kind}`);
    return result;
  }

  /** Returns the kind of the result. */
  run(via: string, action: LockAction): LockResult['kind'] {
    return must(this.result(this.send(via, action)), 'the coordinator responds').kind;
  }

  release(via: string, { holder }: Grant): LockResult['kind'] {
    return this.run(via, { kind: 'release', holder });
  }

  /** Returns what a follower is told. */
  holder(): HolderView | undefined {
    this.atomic.key = this.key;
    const result = this.atomic.run('r', undefined);
    if (result.kind === 'failed') throw new Error(`the read failed with ${result.failure.code}`);
    return result.kind === 'found' ? holderOf(phaseOf(result, 0)) : undefined;
  }

  /** Reads the lock's key or its queue, or writes it as an earlier client would. */
  stored(what: 'lock' | 'queue', command?: Command): Json {
    this.atomic.key = atomicKeyNamed(what === 'lock' ? 'lock' : `${LOCK_QUEUE_PREFIX}lock`);
    if (command !== undefined) this.atomic.written('r', command);
    return this.atomic.read('r');
  }
}
