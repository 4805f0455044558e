import type { Message } from '@circlet/shared/protocol/message.ts';
import type { AntiEntropyMessage } from '@circlet/storage/core/anti-entropy/anti-entropy.ts';

const KINDS: readonly Message['kind'][] = [
  'treeRoots',
  'treeNodes',
  'treeRows',
  'rowsRequest',
  'rowsResponse',
];

export function isAntiEntropyMessage(message: Message): message is AntiEntropyMessage {
  return KINDS.includes(message.kind);
}
