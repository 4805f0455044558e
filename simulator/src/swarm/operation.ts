import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { HeldContext, KeyLedger } from '../checks/key-ledger.ts';
import type { QueuedRequests } from '../checks/queued-requests.ts';
import type { ReplicaWatch } from '../checks/replica-watch.ts';
import type { StateTransfers } from '../checks/state-transfers.ts';
import type { Invariant } from '../checks/violation.ts';
import type { Story } from '../scenarios/story.ts';
import type { Faults } from './faults.ts';
import type { ClientStep, Plan } from './plan.ts';

/** A key of the plan, with its ledger. */
export interface PlanKey {
  readonly name: string;
  readonly key: FullKey;
  readonly ledger: KeyLedger;
}

/** A simulated client, with the context that it holds for each key. */
export interface Client {
  readonly name: string;
  readonly held: Map<PlanKey, HeldContext>;
}

/** A plan step that a client is performing. */
export interface Operation {
  readonly step: ClientStep;
  readonly client: Client;
  readonly key: PlanKey;
  /** The client's context for the key when it sent this step, alone or in a batch. */
  readonly held: HeldContext | undefined;
  /** Called once, when the client is free for its next step. */
  readonly ended: () => void;
}

/** The environment of the simulated clients. */
export interface ClientsOptions {
  readonly plan: Plan;
  readonly story: Story;
  readonly keys: readonly PlanKey[];
  readonly watch: ReplicaWatch;
  readonly transfers: StateTransfers;
  readonly queued: QueuedRequests;
  readonly faults: Faults;
  readonly blame: (invariant: Invariant, what: string) => void;
  readonly narrate: (line: string) => void;
}
