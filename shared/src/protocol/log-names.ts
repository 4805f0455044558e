import type { MessageKind } from './message.ts';

/** Log events are a public interface, so they keep the names under which these messages were released. */
const LOG_NAMES: Partial<Record<MessageKind, string>> = {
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
};

/** Returns the value of the `kind` field in a log event about a message. */
export function logNameOf(kind: MessageKind): string {
  return LOG_NAMES[kind] ?? kind;
}
