import type { HostEffect, HostEvent } from '@circlet/shared/host/host.ts';
import type { Address, LogEvent, Now } from '@circlet/shared/host/machine.ts';
import type { SwimTimer } from '@circlet/shared/swim/contract.ts';
import type { ClusterBackups } from '@circlet/shared/protocol/operator-node/backup.ts';
import type { Message } from '@circlet/shared/protocol/message.ts';
import type { HostJobName } from './background/job.ts';

export type StorageTimer =
  | { readonly kind: 'swim'; readonly timer: SwimTimer }
  | { readonly kind: 'founding' }
  | { readonly kind: 'tick' }
  | { readonly kind: 'cut' }
  /** The next slice of background work; see `background/runner.ts`. */
  | { readonly kind: 'job'; readonly id: number }
  | { readonly kind: 'readiness' };

export type StorageEvent =
  | HostEvent<StorageTimer>
  /** Asks the node to leave the cluster permanently; see `reconfiguration/drain.ts`. */
  | { readonly kind: 'drain' }
  /** One of the host's jobs waits for its turn. */
  | { readonly kind: 'jobDue'; readonly name: HostJobName }
  /** The result of `beginReport`. */
  | { readonly kind: 'reported'; readonly to: Address; readonly id: number; readonly json: Uint8Array }
  /** The result of `Backups.list`. */
  | { readonly kind: 'backupsListed'; readonly to: Address; readonly response: ClusterBackups };
export type StorageEffect = HostEffect<StorageTimer, never>;

/** The handling of one event: the time at which it arrived, and the effects produced so far. */
export interface Cycle {
  readonly now: Now;
  readonly effects: StorageEffect[];
}

export function send(to: Address, message: Message): StorageEffect {
  return { kind: 'send', to, message };
}

export function toPeer(name: string, message: Message): StorageEffect {
  return { kind: 'send', to: { role: 'storage', name }, message };
}

export function after(afterMs: number, timer: StorageTimer): StorageEffect {
  return { kind: 'schedule', afterMs, timer };
}

export function log(level: LogEvent['level'], event: string, fields: LogEvent['fields'] = {}): StorageEffect {
  return { kind: 'log', entry: { level, event, fields } };
}
