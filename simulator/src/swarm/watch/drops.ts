import { latin1 } from '@circlet/shared/codec/bytes.ts';
import type { Message } from '@circlet/shared/protocol/message.ts';
import type { Frame } from '../../world/tap.ts';
import type { World } from '../../world/world.ts';
import type { Fault } from '../plan.ts';

/** Drops the messages that the fault names, and returns the function that stops it. */
export function drop(
  world: World,
  { what }: Extract<Fault, { readonly fault: 'drop' }>,
  onHit: () => void,
): () => void {
  const leads = new Set<string>();
  const isDropped = (message: Message, { to }: Frame) => {
    if (message.kind === 'lead') leads.add(`${to} ${latin1(message.key)}`);
    if (message.kind !== 'read') return message.kind === 'merge' && what !== 'reads';
    return (
      what === 'reads' || (what === 'copies and reads of leads' && leads.has(`${to} ${latin1(message.key)}`))
    );
  };
  const tap = world.tap({ kind: ['lead', 'merge', 'read'], where: isDropped }, 'drop');
  return () => {
    tap.stop();
    if (tap.seen > 0) onHit();
  };
}
