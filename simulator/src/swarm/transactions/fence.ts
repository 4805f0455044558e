import type { Grant, LockAction, LockResult } from '@circlet/coordinator/core/locks/contract.ts';
import { contenderId } from '@circlet/shared/atomic/lock-format.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { AtomicLedger } from '../../checks/atomic/ledger.ts';
import type { ClientsOptions } from '../operation.ts';

/** What clients have learned about one ownership of the lock. */
export interface Ownership extends Pick<Grant, 'holder'> {
  readonly token: bigint;
  isReleased: boolean;
  wasRefused: boolean;
  /** The revisions of the transactions that checked it, which all write one key. */
  readonly revisions: bigint[];
}

const LEASE_SECONDS = 3;

/** A lock that transactions check. Its owners go on using their tokens after they have lost it. */
export class Fence {
  readonly key: FullKey;
  /** In the order of their grants. */
  readonly ownerships: Ownership[] = [];
  private readonly options: Pick<ClientsOptions, 'story' | 'narrate' | 'blame'>;

  constructor(options: Fence['options'], ledger: AtomicLedger) {
    this.options = {
      ...options,
      blame: (invariant, what) => {
        if (ledger.isIntact) options.blame(invariant, what);
      },
    };
    this.key = ledger.key;
  }

  acquire(via: string, id: number, onGrant: (ownership: Ownership) => void): void {
    const contender = contenderId(id.toString(16).padStart(16, '0'), LEASE_SECONDS);
    this.send(
      via,
      { kind: 'acquire', contender, isRepeatable: false, ttlSeconds: LEASE_SECONDS, waitMs: 0 },
      (result) => {
        if (result.kind !== 'granted') return;
        const ownership = {
          holder: result.holder,
          token: BigInt(result.token),
          isReleased: false,
          wasRefused: false,
          revisions: [],
        };
        this.ownerships.push(ownership);
        this.options.story.world.time.after(0, () => onGrant(ownership));
      },
    );
  }

  renew(via: string, { holder, token, wasRefused }: Ownership): void {
    this.send(via, { kind: 'renew', holder, ttlSeconds: LEASE_SECONDS }, ({ kind }) => {
      if (kind === 'granted' && wasRefused)
        this.options.blame('I20', `a check refused the token ${token}, which still owns the lock`);
    });
  }

  release(via: string, ownership: Ownership, done: () => void): void {
    this.send(via, { kind: 'release', holder: ownership.holder }, ({ kind }) => {
      ownership.isReleased ||= kind === 'ended';
      this.options.story.world.time.after(0, done);
    });
  }

  /** A transaction that checks the ownership is sent now. Returns the function to call if it commits. */
  onSent(name: string, { token, isReleased, revisions }: Ownership): (revision: bigint) => void {
    const wasOver = isReleased || this.ownerships.some((other) => other.token > token);
    return (revision) => {
      revisions.push(revision);
      const isOutOfOrder = (other: Ownership) =>
        other.token !== token && other.revisions.some((each) => each < revision !== other.token < token);
      if (wasOver || this.ownerships.some(isOutOfOrder))
        this.options.blame('I20', `${name} shows a commit under a lock that had changed hands`);
    };
  }

  private send(via: string, action: LockAction, done: (result: LockResult) => void): void {
    const { story, narrate } = this.options;
    story.world.submitLock(
      via,
      { key: this.key, action, atMs: Math.floor(story.world.wallMs(via)) },
      ({ result }) => {
        narrate(
          `${action.kind} of the lock through ${via}: ${result.kind === 'granted' ? `token ${result.token}` : result.kind}`,
        );
        done(result);
      },
    );
  }
}
