import type { FrameHeader } from '../protocol/frame.ts';
import { isReplicaRequest, type Message, type ReplicaRequest } from '../protocol/message.ts';

export interface MessageEvent<Content extends Message = Message> {
  readonly kind: 'message';
  readonly from: FrameHeader;
  readonly message: Content;
}

/** Each machine has events of its own, so the host knows an event's shape only if it carries a message. */
export function messageOf(event: unknown): Message | undefined {
  return (event as Partial<MessageEvent>).message;
}

export function isRequestEvent(event: unknown): event is MessageEvent<ReplicaRequest> {
  const message = messageOf(event);
  return message !== undefined && isReplicaRequest(message);
}
