import { Admission } from '@circlet/coordinator/core/admission/admission.ts';
import type { CoordinatorResponse } from '@circlet/coordinator/core/responses.ts';
import { Coordinator, type CoordinatorEvent } from '@circlet/coordinator/core/coordinator.ts';
import type { CoordinatorTimer } from '@circlet/coordinator/core/cycle.ts';
import { Host } from '@circlet/shared/host/host.ts';
import { SIBLINGS_DEFAULT_MAX } from '@circlet/shared/protocol/limits.ts';
import type { Process } from '../process.ts';
import { Crash, identityOf, Pod } from './pod.ts';
import { CLUSTER } from './pod-env.ts';

/** A simulated coordinator. */
export class CoordinatorPod extends Pod {
  readonly role = 'coordinator';
  host: Host<CoordinatorEvent, CoordinatorTimer, CoordinatorResponse> | undefined;
  machine: Coordinator | undefined;

  /** The storage nodes to which this coordinator would send requests now. */
  get usable(): readonly string[] {
    const { process, machine } = this;
    const monoMs = process?.clock.now().monoMs ?? 0;
    const members = machine?.clusterState.ring?.topology.members ?? [];
    return members
      .map(({ name }) => name)
      .filter((name) => machine?.clusterState.node(name).isUsable(monoMs));
  }

  protected override boot(process: Process): void {
    const { options, clusterKey, random, onResponse } = this.env;
    const identity = identityOf('coordinator', this.name, random);
    this.host = new Host<CoordinatorEvent, CoordinatorTimer, CoordinatorResponse>({
      ...this.hostOptions(process, identity),
      build: () => {
        this.machine = new Coordinator({
          cluster: CLUSTER,
          clusterKey,
          zone: this.env.zoneOf(this.name),
          admission: new Admission(options),
          smallBytesMax: options.smallBytesMax,
          siblingsMax: options.siblingsMax ?? SIBLINGS_DEFAULT_MAX,
        });
        return this.machine;
      },
      respond: onResponse,
      // A coordinator commits nothing, but can still crash before sending the output of a commit group.
      transaction: {
        begin: () => undefined,
        commit: () => {
          if (this.crashPoint !== undefined) this.die();
        },
        rollback: () => undefined,
      },
      isFatal: (error) => error instanceof Crash,
      fatal: () => this.crash(),
    });
  }

  protected override shutDown(): void {
    this.host?.stop();
  }

  protected override onExit(): void {
    this.host = this.machine = undefined;
  }
}
