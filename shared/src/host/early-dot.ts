import type { Message, MessageOf } from '../protocol/message.ts';

/**
 * Returns the one thing that a node may send about a commit that is not durable yet: the dot that it has minted as a lead
 * (rule 57). A reply that reports stored writes must wait, because a power cut can still erase them.
 */
export function earlyDotOf(message: Message): MessageOf<'earlyDot'> | undefined {
  const isOnlyDot =
    message.kind === 'leadReply' && message.outcome === 'minted' && message.state.length === 0;
  return isOnlyDot ? { ...message, kind: 'earlyDot' } : undefined;
}
