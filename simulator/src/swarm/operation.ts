import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { HeldContext, KeyLedger } from '../checks/key-ledger.ts';
import type { ReplicaWatch } from '../checks/replica-watch.ts';
import type { StateTransfers } from '../checks/state-transfers.ts';
import type { Invariant } from '../checks/violation.ts';
import type { Story } from '../scenarios/story.ts';
import type { Faults } from './faults.ts';
import type { ClientStep, Plan } from './plan.ts';

/** A key of the plan with all that is known of it outside the system. */
export interface PlanKey {
  readonly name: string;
  readonly key: FullKey;
  readonly ledger: KeyLedger;
  /** N, or as many owners as there are. */
  readonly owners: number;
}

/** Whoever does the steps of a plan that name it. */
export interface Client {
  readonly name: string;
  readonly held: Map<PlanKey, HeldContext>;
}

/** A client does a step. */
export interface Operation {
  readonly step: ClientStep;
  readonly client: Client;
  readonly key: PlanKey;
  /** The client's context of the key when it sent this, alone or in a batch. */
  readonly held: HeldContext | undefined;
  /** Called once, when the client goes on to something else. */
  readonly ended: () => void;
}

/** What clients live in, and who hears of them. */
export interface ClientsOptions {
  readonly plan: Plan;
  readonly story: Story;
  readonly keys: readonly PlanKey[];
  readonly watch: ReplicaWatch;
  readonly transfers: StateTransfers;
  readonly faults: Faults;
  readonly blame: (invariant: Invariant, what: string) => void;
  readonly tell: (line: string) => void;
}
