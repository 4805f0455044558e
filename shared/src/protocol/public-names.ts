import type { MessageKind } from './message.ts';

/** Logs and spans are public, so they keep the names under which these messages were released. */
const PUBLIC_NAMES: Partial<Record<MessageKind, string>> = {
  leadReply: 'led',
  mergeReply: 'merged',
  readReply: 'found',
  listReply: 'listed',
  heartbeat: 'echo',
  heartbeatAck: 'echoed',
  topologyRequest: 'topologyAsk',
  topologyResponse: 'topologyTold',
  foundingRequest: 'foundingCall',
  foundingResponse: 'foundingAnswer',
  rowsRequest: 'rowsAsk',
  rowsResponse: 'rowsTold',
  refillRequest: 'refillAsk',
  refillResponse: 'refillTold',
  changeRequest: 'changeAsk',
  changeResponse: 'changeTold',
  discardRequest: 'lossAsk',
  discardResponse: 'lossTold',
  backupRequest: 'backupAsk',
  reapRequest: 'reapCall',
  reapReport: 'reapTold',
  proposeTtl: 'propose',
  proposeStep: 'propose',
  proposeAll: 'propose',
  voteAll: 'vote',
};

/** Returns the name of a message in log events and spans. */
export function publicNameOf(kind: MessageKind): string {
  return PUBLIC_NAMES[kind] ?? kind;
}
