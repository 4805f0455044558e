import { liveSiblings, type Sibling } from '@circlet/shared/causality/key-state.ts';
import { decodeState } from '@circlet/shared/causality/state-codec.ts';
import { decodedTtl, endOf, rankOf } from '@circlet/shared/causality/ttl.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import type { Message } from '@circlet/shared/protocol/message.ts';
import type { ClientsOptions, PlanKey } from './operation.ts';

/**
 * Tells the ledger the expiries that a coordinator derives from its read: a kept one, that of an `lww` put whose timestamp
 * has moved, and that of the values which such a put spares. It checks that an exact one is some write's own.
 */
export class DerivedExpiries {
  private readonly options: ClientsOptions;
  private readonly keys = new Map<string, PlanKey>();

  constructor(options: ClientsOptions) {
    this.options = options;
    const { world } = options.story;
    const isIdle = () => this.keys.size === 0;
    const where = (message: Message) => this.onSent(message);
    world.tap({ from: world.coordinators, kind: ['lead', 'merge'], isIdle, where }, 'watch');
  }

  follow(key: PlanKey): void {
    this.keys.set(latin1(key.key), key);
  }

  private onSent(message: Message): false {
    if (message.kind !== 'lead' && message.kind !== 'merge') return false;
    const key = this.keys.get(latin1(message.key));
    if (key === undefined) return false;
    if (message.kind === 'merge') {
      for (const value of liveSiblings(decodeState(message.state)))
        if (rankOf(value) > 0) this.record(key, value);
    } else {
      const { writeId, writtenAtMs, ttlSeconds } = message;
      this.record(key, { writeId, writtenAtMs, packedTtl: decodedTtl(ttlSeconds) });
    }
    return false;
  }

  private record(
    { name, ledger }: PlanKey,
    value: Pick<Sibling, 'writeId' | 'writtenAtMs' | 'packedTtl'>,
  ): void {
    const record = ledger.find(value.writeId);
    if (record === undefined || value.packedTtl === undefined) return;
    const endMs = endOf(value);
    const isKnown = ledger.writes.some(
      ({ expiresMs }) => expiresMs.first <= endMs && endMs <= expiresMs.last,
    );
    // An expiry is never earlier than its value's timestamp.
    if (rankOf(value) > 0 && !isKnown && endMs !== value.writtenAtMs)
      this.options.blame('I14', `${name}: ${record.name} got an expiry that no write had`);
    ledger.recordTouch(record, endMs);
  }
}
