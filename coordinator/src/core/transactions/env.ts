import type { Ring } from '@circlet/shared/ring/topology.ts';
import type { Dispatcher } from '../admission/dispatcher.ts';
import type { AtomicKeys } from '../atomic/atomic-keys.ts';
import type { Scheduler } from '../flow/scheduler.ts';
import type { Cycle } from '../cycle.ts';
import type { KeyQueues } from './key-queues.ts';

/** What the transactions of one coordinator share. */
export interface TransactionEnv {
  readonly cycle: Cycle;
  readonly scheduler: Scheduler;
  readonly keys: AtomicKeys;
  readonly dispatcher: Dispatcher;
  readonly queues: KeyQueues;
  ring(): Ring;
}
