import type { Ring } from '@circlet/shared/ring/topology.ts';
import type { Lanes } from '../atomic/lanes.ts';
import type { Step } from '../step.ts';
import type { Flows } from './flows.ts';
import type { KeyQueues } from './key-queues.ts';
import type { Registers } from './registers.ts';
import type { Settler } from './settler.ts';

/** What the transactions of one coordinator share. */
export interface TransactionEnv {
  readonly step: Step;
  readonly flows: Flows;
  readonly registers: Registers;
  readonly settler: Settler;
  readonly queues: KeyQueues;
  readonly lanes: Lanes;
  ring(): Ring;
}
