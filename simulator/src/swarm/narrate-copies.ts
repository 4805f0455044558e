import { decodeState } from '@circlet/shared/causality/state-codec.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import type { Message } from '@circlet/shared/protocol/message.ts';
import type { Frame } from '../world/tap.ts';
import type { World } from '../world/world.ts';
import type { PlanKey } from './operation.ts';

/**
 * Adds to the story which node led each write and which nodes stored a copy or a hint, as their replies reach
 * the coordinator.
 */
export function narrateCopies(world: World, keys: readonly PlanKey[], narrate: (line: string) => void): void {
  const byKey = new Map(keys.map((key) => [latin1(key.key), key]));
  /** The story line for each open request, by coordinator boot and request id. */
  const pending = new Map<string, string>();
  const onRequest = (message: Message, { header }: Frame) => {
    if (message.kind !== 'lead' && message.kind !== 'merge') return false;
    const key = byKey.get(latin1(message.key));
    const ids =
      message.kind === 'lead'
        ? [message.writeId]
        : decodeState(message.state).siblings.map(({ writeId }) => writeId);
    const names = ids.map((id) => key?.ledger.find(id)?.name ?? 'an unknown write');
    const line = `${message.kind === 'lead' ? 'leads' : 'stores'} ${names.join(', ') || 'nothing'} of ${key?.name}`;
    pending.set(`${header.boot}/${message.id}`, message.hintSlots === 0 ? line : `${line} as a hint`);
    return false;
  };
  const onReply = (message: Message, { from, header }: Frame) => {
    if (message.kind !== 'leadReply' && message.kind !== 'mergeReply') return false;
    const id = `${header.toBoot}/${message.id}`;
    const line = pending.get(id);
    pending.delete(id);
    // A lead reports if it already has the write, or one that superseded it.
    const how = message.kind === 'mergeReply' || message.outcome === 'minted' ? '' : `, ${message.outcome}`;
    if (line !== undefined) narrate(`${from} ${line}${how}`);
    return false;
  };
  world.tap({ from: world.coordinators, kind: ['lead', 'merge'], where: onRequest }, 'watch');
  world.tap({ to: world.coordinators, kind: ['leadReply', 'mergeReply'], where: onReply }, 'watch');
}
