import { decodeState } from '@circlet/shared/causality/state-codec.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import type { Message } from '@circlet/shared/protocol/message.ts';
import type { Frame } from '../world/tap.ts';
import type { World } from '../world/world.ts';
import type { PlanKey } from './operation.ts';

/** For a story: who led a write and who took a copy of it, as coordinators hear it, and whether that is a hint. */
export function tellCopies(world: World, keys: readonly PlanKey[], tell: (line: string) => void): void {
  const byKey = new Map(keys.map((key) => [latin1(key.key), key]));
  /** By life of the coordinator and request id: what is told when it is done. */
  const asked = new Map<string, string>();
  const ask = (message: Message, { header }: Frame) => {
    if (message.kind !== 'lead' && message.kind !== 'merge') return false;
    const key = byKey.get(latin1(message.key));
    const ids =
      message.kind === 'lead'
        ? [message.writeId]
        : decodeState(message.state).siblings.map(({ writeId }) => writeId);
    const names = ids.map((id) => key?.ledger.find(id)?.name ?? 'a write of nobody');
    const what = `${message.kind === 'lead' ? 'leads' : 'takes'} ${names.join(', ') || 'nothing'} of ${key?.name}`;
    asked.set(`${header.boot}/${message.id}`, message.hintSlots === 0 ? what : `${what} as a hint`);
    return false;
  };
  const done = (message: Message, { from, header }: Frame) => {
    if (message.kind !== 'leadReply' && message.kind !== 'mergeReply') return false;
    const place = `${header.toBoot}/${message.id}`;
    const what = asked.get(place);
    asked.delete(place);
    // A lead that has the write already, or knows of one that replaced it, says so.
    const how = message.kind === 'mergeReply' || message.outcome === 'minted' ? '' : `, ${message.outcome}`;
    if (what !== undefined) tell(`${from} ${what}${how}`);
    return false;
  };
  world.tap({ from: world.coordinators, kind: ['lead', 'merge'], where: ask }, 'watch');
  world.tap({ to: world.coordinators, kind: ['leadReply', 'mergeReply'], where: done }, 'watch');
}
