import { Admission } from '@circlet/coordinator/core/admission/admission.ts';
import type { CoordinatorResponse } from '@circlet/coordinator/core/responses.ts';
import { Coordinator, type CoordinatorEvent } from '@circlet/coordinator/core/coordinator.ts';
import type { CoordinatorEffect, CoordinatorTimer } from '@circlet/coordinator/core/cycle.ts';
import type { Machine } from '@circlet/shared/host/machine.ts';
import { Host } from '@circlet/shared/host/host.ts';
import { SIBLINGS_DEFAULT_MAX } from '@circlet/shared/protocol/limits.ts';
import type { Process } from '../process.ts';
import { Crash, identityOf, Pod } from './pod.ts';
import { CLUSTER } from './pod-env.ts';

/** A put then costs a coordinator about 0.15 ms, as in docs/performance.md. */
const CPU_MS = { request: 0.08, event: 0.02, group: 0.04 };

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
    const { options, clusterKey, random, time, onResponse } = this.env;
    const core = options.hardware?.(this.name).core;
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
          commitsJointly: options.commitsJointly,
          siblingsMax: options.siblingsMax ?? SIBLINGS_DEFAULT_MAX,
        });
        return core === undefined ? this.machine : metered(this.machine, process, core);
      },
      respond: (id, response) => {
        // The coordinator may have crashed by the time that a delayed response arrives.
        const ring = this.machine?.clusterState.ring;
        if (core === undefined) onResponse(id, response, ring);
        else time.after(process.busyForMs, () => onResponse(id, response, ring));
      },
      // A coordinator commits nothing, but can still crash before sending the output of a commit group.
      transaction: {
        begin: () => undefined,
        commit: () => {
          if (this.crashPoint !== undefined) this.die();
          if (core !== undefined) process.spend(process.busyMs + CPU_MS.group / core);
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

function metered(
  coordinator: Coordinator,
  process: Process,
  core: number,
): Machine<CoordinatorEvent, CoordinatorEffect> {
  return {
    get mutations() {
      return coordinator.mutations;
    },
    handle: (event, now) => {
      process.busyMs += ('request' in event ? CPU_MS.request : CPU_MS.event) / core;
      return coordinator.handle(event, now);
    },
  };
}
