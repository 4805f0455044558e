import { identityOf, newBoot } from '@circlet/shared/adapters/identity.ts';
import type { MemoryBus } from '@circlet/shared/adapters/memory-bus.ts';
import { newSecrets, parseSecrets } from '@circlet/shared/adapters/secrets.ts';
import { systemClock, systemScheduler } from '@circlet/shared/adapters/system-clock.ts';
import { Host, type HostEffect, type HostEvent } from '@circlet/shared/host/host.ts';
import type { Machine } from '@circlet/shared/host/machine.ts';
import { CoordinatorPod } from '../src/pod.ts';

/** A coordinator pod, and what stands in for storage pods, on the bus of one process. */
const secrets = parseSecrets(newSecrets(), 'secrets');

export type StandIn = Machine<HostEvent<never>, HostEffect<never, never>>;

export function hostStandIn(bus: MemoryBus, name: string, machine: StandIn): Host<never, never, never> {
  return new Host<never, never, never>({
    identity: identityOf('test', secrets.clusterKey, 'storage', name),
    build: () => machine,
    transport: bus.connect('test', 'storage', name),
    clock: systemClock,
    scheduler: systemScheduler(),
    respond: () => undefined,
    log: () => undefined,
    newBoot,
    isFatal: () => false,
    fatal: () => undefined,
  });
}

export function podOn(bus: MemoryBus): CoordinatorPod {
  return new CoordinatorPod({
    name: 'p',
    cluster: 'test',
    secrets,
    version: '0.0.0',
    transport: bus.connect('test', 'coordinator', 'p'),
    notice: () => undefined,
    requestsMax: 10,
    bytesMax: 1_000,
    siblingsMax: 10,
  });
}
