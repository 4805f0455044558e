import { ISSUER_BYTES, NUMBER_MAX, numberedId, type WriteId } from '@circlet/shared/causality/write-id.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import { positionOf, vnodeOf } from '@circlet/shared/ring/position.ts';
import type { ClientAnswer } from '../client.ts';

/**
 * Issues the ids of writes that have no Idempotency-Key.
 *
 * On a busy key a write is often superseded before its coordinator has told the replicas that it is sole, and they must
 * remember its id. So every id also says up to which number all earlier writes of its issuer turned out to be sole, and
 * replicas forget those (`causality/closed.ts`). A write that may have two dots is never covered by such a promise: the
 * coordinator becomes a new issuer instead.
 */
export class WriteNumbers {
  private readonly random: (bytes: number) => string;
  /** By stretch of the ring, so that a slow storage pod holds back the promises about its own keys only. */
  private readonly issuers = new Map<number, Issuer>();

  /** `random` returns random bytes as a binary string. */
  constructor(random: (bytes: number) => string) {
    this.random = random;
  }

  issue(key: FullKey): Ticket {
    const stretch = vnodeOf(positionOf(key), STRETCHES);
    let issuer = this.issuers.get(stretch);
    if (issuer === undefined || issuer.isSpent) {
      issuer = new Issuer(this.random(ISSUER_BYTES));
      this.issuers.set(stretch, issuer);
    }
    return issuer.issue();
  }
}

export interface Ticket {
  readonly writeId: WriteId;
  /** Takes the answer to the write, once. */
  readonly answered: (answer: ClientAnswer) => void;
}

class Issuer {
  private readonly name: string;
  private next = 0;
  /** The lowest number that is not settled. */
  private lowest = 0;
  /** Settled numbers above it. */
  private readonly early = new Set<number>();
  private hasTwin = false;

  constructor(name: string) {
    this.name = name;
  }

  get isSpent(): boolean {
    return this.hasTwin || this.next > NUMBER_MAX || this.early.size > EARLY_MAX;
  }

  issue(): Ticket {
    const number = this.next++;
    return {
      writeId: numberedId(this.name, number, this.lowest),
      answered: (answer) => this.answered(number, answer),
    };
  }

  private answered(number: number, answer: ClientAnswer): void {
    // After an internal error nothing is known of the write.
    if (answer.mayHaveTwin === true || (answer.kind === 'failed' && answer.failure.code === 'internal'))
      this.hasTwin = true;
    else if (number > this.lowest) this.early.add(number);
    else for (this.lowest++; this.early.delete(this.lowest); ) this.lowest++;
  }
}

/** As many as a cluster has vnodes by default. */
const STRETCHES = 256;
/** One write that takes long holds the promise back, and busy keys collect ids meanwhile. A new issuer ends that. */
const EARLY_MAX = 1_024;
