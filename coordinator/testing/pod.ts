import { identityOf, newBoot } from '@circlet/shared/io/identity.ts';
import type { MemoryBus } from '@circlet/shared/io/memory-bus.ts';
import { newSecrets, parseSecrets } from '@circlet/shared/io/secrets.ts';
import { systemClock, systemScheduler } from '@circlet/shared/io/system-clock.ts';
import { Host, type HostEffect, type HostEvent } from '@circlet/shared/host/host.ts';
import type { Machine } from '@circlet/shared/host/machine.ts';
import { CoordinatorPod } from '../src/pod.ts';

/** Helpers that run a coordinator pod and fake storage nodes on an in-memory bus. */
const secrets = parseSecrets(newSecrets(), 'secrets');

export type FakeNode = Machine<HostEvent<never>, HostEffect<never, never>>;

export function hostFakeNode(bus: MemoryBus, name: string, machine: FakeNode): Host<never, never, never> {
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

export function podOn(bus: MemoryBus, requestsMax = 10): CoordinatorPod {
  return new CoordinatorPod({
    name: 'p',
    cluster: 'test',
    secrets,
    version: '0.0.0',
    transport: bus.connect('test', 'coordinator', 'p'),
    log: () => undefined,
    requestsMax,
    bytesMax: 1_000,
    siblingsMax: 10,
  });
}
