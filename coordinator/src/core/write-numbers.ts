import {
  ISSUER_BYTES,
  NUMBER_MAX,
  numberedId,
  numberOf,
  type WriteId,
} from '@circlet/shared/causality/write-id.ts';
import type { ClientAnswer } from './client.ts';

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
  private issuer = '';
  private next = 0;
  /** The lowest number that is not settled. */
  private lowest = 0;
  /** Settled numbers above it. */
  private readonly early = new Set<number>();

  /** `random` returns random bytes as a binary string. */
  constructor(random: (bytes: number) => string) {
    this.random = random;
  }

  issue(): WriteId {
    if (this.issuer === '' || this.next > NUMBER_MAX || this.early.size > EARLY_MAX) {
      this.issuer = this.random(ISSUER_BYTES);
      this.next = this.lowest = 0;
      this.early.clear();
    }
    return numberedId(this.issuer, this.next++, this.lowest);
  }

  /** Takes the answer to the write with this id. */
  answered(id: WriteId, answer: ClientAnswer): void {
    if (this.issuer === '' || !id.startsWith(this.issuer, 1)) return;
    // After an internal error nothing is known of the write.
    if (answer.mayHaveTwin === true || (answer.kind === 'failed' && answer.failure.code === 'internal')) {
      this.issuer = '';
      return;
    }
    if (numberOf(id) > this.lowest) this.early.add(numberOf(id));
    else for (this.lowest++; this.early.delete(this.lowest); ) this.lowest++;
  }
}

/** One write that takes long holds the promise back, and busy keys collect ids meanwhile. A new issuer ends that. */
const EARLY_MAX = 8_192;
