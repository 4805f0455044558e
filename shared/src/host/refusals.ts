import { addressOf } from '../protocol/frame.ts';
import type { Message, MessageOf } from '../protocol/message.ts';
import type { Address, Now, Send } from './machine.ts';
import { isRequestEvent } from './message-event.ts';

/** The replies that a host sends in its machine's place, so that the coordinator tries another replica instead of waiting. */

type Refused = MessageOf<'refused'>;

export function refusal(id: number, reason: Refused['reason'], now: Now): Refused {
  return { kind: 'refused', id, reason, monoMs: Math.floor(now.monoMs) };
}

/** For an event on which the machine threw, if it is a request. */
export function refusalOfDropped(event: unknown, now: Now): Send<Message> | undefined {
  if (!isRequestEvent(event)) return undefined;
  return { kind: 'send', to: addressOf(event.from), message: refusal(event.message.id, 'internal', now) };
}

/** For a message that fits no frame, if it is a reply to a coordinator. */
export function refusalOfUnsendable(to: Address, message: Message, now: Now): Refused | undefined {
  return to.role === 'coordinator' && 'id' in message ? refusal(message.id, 'internal', now) : undefined;
}
