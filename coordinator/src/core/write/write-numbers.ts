import { ISSUER_BYTES, NUMBER_MAX, numberedId, type WriteId } from '@circlet/shared/causality/write-id.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import { positionOf, vnodeOf } from '@circlet/shared/ring/position.ts';
import type { ClientResponse } from '../responses.ts';

/**
 * Issues the ids of writes that have no Idempotency-Key.
 *
 * On a busy key a write is often superseded before the replicas learn that it was single-attempt, so they
 * must store its id. To bound that, every id carries a watermark: all writes of the same issuer below that
 * number turned out to be single-attempt, and replicas drop their ids (`causality/superseded-ids.ts`). The
 * watermark never passes a write that may have two dots; the coordinator starts a new issuer instead.
 */
export class WriteNumbers {
  private readonly random: (bytes: number) => string;
  /** One issuer per ring range, so that a slow node holds back only the watermarks for its own keys. */
  private readonly issuers = new Map<number, Issuer>();

  /** `random` returns random bytes as a binary string. */
  constructor(random: (bytes: number) => string) {
    this.random = random;
  }

  issue(key: FullKey): WriteTicket {
    const range = vnodeOf(positionOf(key), RING_RANGES);
    let issuer = this.issuers.get(range);
    if (issuer === undefined || issuer.isSpent) {
      issuer = new Issuer(this.random(ISSUER_BYTES));
      this.issuers.set(range, issuer);
    }
    return issuer.issue();
  }
}

export interface WriteTicket {
  readonly writeId: WriteId;
  /** Reports the write's result to the issuer. Call it exactly once. */
  readonly complete: (response: ClientResponse) => void;
}

class Issuer {
  private readonly name: string;
  private next = 0;
  /** The watermark: the lowest number whose write is not yet known to be single-attempt. */
  private watermark = 0;
  /** Numbers above the watermark whose writes have completed out of order. */
  private readonly completedAhead = new Set<number>();
  private hasDuplicateAttempt = false;

  constructor(name: string) {
    this.name = name;
  }

  get isSpent(): boolean {
    return (
      this.hasDuplicateAttempt || this.next > NUMBER_MAX || this.completedAhead.size > COMPLETED_AHEAD_MAX
    );
  }

  issue(): WriteTicket {
    const number = this.next++;
    return {
      writeId: numberedId(this.name, number, this.watermark),
      complete: (response) => this.complete(number, response),
    };
  }

  private complete(number: number, response: ClientResponse): void {
    // After an internal error the number of attempts is unknown.
    if (
      response.mayHaveDuplicateAttempt === true ||
      (response.kind === 'failed' && response.failure.code === 'internal')
    )
      this.hasDuplicateAttempt = true;
    else if (number > this.watermark) this.completedAhead.add(number);
    else for (this.watermark++; this.completedAhead.delete(this.watermark);) this.watermark++;
  }
}

/** The default number of vnodes. */
const RING_RANGES = 256;
/**
 * One slow write holds back the watermark while busy keys accumulate ids. After this many later writes, a new
 * issuer takes over.
 */
const COMPLETED_AHEAD_MAX = 1_024;
