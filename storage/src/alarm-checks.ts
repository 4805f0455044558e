import type { Checks } from '@circlet/shared/diagnostics/alarms.ts';
import type { StorageNode } from './core/node.ts';

/** The members accept a new disk within seconds, once they see the old one down. */
const UNKNOWN_DISK_SECONDS = 60;
/** Leaves time for a join that was started together with the drain. */
const FINAL_REFUSAL_SECONDS = 15;
/** A drain may wait for another change. Kubernetes gives the pod six hours for both. */
const REFUSAL_SECONDS = 3_600;

type Node = Pick<StorageNode, 'drainRefusal' | 'hasUnknownDisk' | 'topology'>;

/** The lasting alarms of a storage node. `node` returns the state machine, which a failure can replace. */
export function alarmChecks(name: string, node: () => Node): Checks {
  return {
    drain_refused: () => {
      const { drainRefusal } = node();
      if (drainRefusal === undefined) return [];
      const afterSeconds = drainRefusal.isFinal ? FINAL_REFUSAL_SECONDS : REFUSAL_SECONDS;
      return [{ afterSeconds, text: `${name} is told to leave, but cannot: ${drainRefusal.reason}.` }];
    },
    disk_not_in_topology: () => {
      const { hasUnknownDisk, topology } = node();
      if (!hasUnknownDisk) return [];
      const text = `The cluster has not accepted the disk of ${name}.`;
      return [{ afterSeconds: UNKNOWN_DISK_SECONDS, text, fields: { epoch: topology?.epoch ?? 0 } }];
    },
  };
}
