import { readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Role } from '@circlet/shared/host/machine.ts';
import { ADMIN_PORT_AFTER, freePorts, isFree } from './free-ports.ts';
import type { NatsPorts } from './nats-server.ts';

/**
 * The requested shape of a local cluster. `planLayout` turns it into names, ports and directories, which stay
 * fixed while the cluster is up.
 */
export interface ClusterShape {
  readonly dataDir: string;
  readonly storage: number;
  readonly coordinators: number;
  readonly nats: number;
  readonly zones: number;
  readonly port: number;
  readonly replicas: number;
  readonly vnodes: number;
  /** Where coordinators find the modules that merge concurrent values. */
  readonly reconcilers?: string | undefined;
  /** The `authorization` block of the NATS servers' configuration. */
  readonly natsAuthorization?: string;
  /** The checkout that pods are started from, when it is not this one. */
  readonly root?: string;
  /** Extra environment variables for every pod. */
  readonly env?: Readonly<Record<string, string>>;
  /** Extra environment variables for the pods of each role. */
  readonly envOfRole?: Readonly<Record<Role, Readonly<Record<string, string>>>>;
  /**
   * Connects each pod to only one NATS server, round-robin, so that partitioning the servers partitions the
   * cluster.
   */
  readonly hasSides?: boolean;
}

export interface NatsPlan {
  readonly name: string;
  readonly ports: NatsPorts;
  readonly configFile: string;
}

export interface StoragePlan {
  readonly name: string;
  readonly zone: string;
  readonly dataDir: string;
  readonly metricsPort: number;
}

export interface CoordinatorPlan {
  readonly name: string;
  readonly port: number;
  readonly adminPort: number;
  readonly metricsPort: number;
}

export interface Layout {
  readonly shape: ClusterShape;
  readonly secretsFile: string;
  readonly nats: readonly NatsPlan[];
  /** The storage nodes that found the cluster. */
  readonly storage: readonly StoragePlan[];
  /**
   * Storage nodes from `add-storage`. Such a pod starts with an empty disk and serves only after an operator
   * joins it.
   */
  readonly added: readonly StoragePlan[];
  readonly coordinators: readonly CoordinatorPlan[];
}

/** A requested port is in use. */
export class PortTaken extends Error {
  override name = 'PortTaken';
}

export async function planLayout(shape: ClusterShape): Promise<Layout> {
  const { dataDir, port } = shape;
  const httpPorts = range(shape.coordinators).map((i) => port + i);
  for (const wanted of httpPorts) {
    if (!(await isFree(wanted))) {
      throw new PortTaken(
        `port ${wanted} on 127.0.0.1 is in use: stop what uses it, or choose another with --port`,
      );
    }
  }
  const added = readAdded(dataDir);
  const count = 2 * shape.nats + shape.storage + added.length + 2 * shape.coordinators;
  const ports = (await freePorts(count + httpPorts.length)).filter((each) => !httpPorts.includes(each));
  const take = () => ports.pop() ?? 0;
  const adminPorts: number[] = [];
  for (const httpPort of httpPorts) {
    const wanted = httpPort + ADMIN_PORT_AFTER;
    adminPorts.push(!ports.includes(wanted) && (await isFree(wanted)) ? wanted : take());
  }
  return {
    shape,
    secretsFile: join(dataDir, 'secrets'),
    nats: range(shape.nats).map((i) => ({
      name: `nats-${i}`,
      ports: { client: take(), route: take() },
      configFile: join(dataDir, `nats-${i}.conf`),
    })),
    storage: range(shape.storage).map((i) =>
      storagePlan(dataDir, { name: `storage-${i}`, zone: zoneAt(shape, i) }, take()),
    ),
    added: added.map((each) => storagePlan(dataDir, each, take())),
    coordinators: httpPorts.map((httpPort, i) => ({
      name: `coordinator-${i}`,
      port: httpPort,
      adminPort: adminPorts[i] ?? 0,
      metricsPort: take(),
    })),
  };
}

/** Nodes take the zones in turn, and so do coordinators and NATS servers. */
export const zoneAt = ({ zones }: ClusterShape, place: number): string => `zone-${place % zones}`;

type Added = Pick<StoragePlan, 'name' | 'zone'>;

export function storagePlan(dataDir: string, { name, zone }: Added, metricsPort: number): StoragePlan {
  return { name, zone, dataDir: join(dataDir, name), metricsPort };
}

/**
 * Reads the pods that were added later. They must restart with the cluster, because they may own vnodes by
 * now.
 */
function readAdded(dataDir: string): readonly Added[] {
  try {
    return JSON.parse(readFileSync(addedFile(dataDir), 'utf8')) as readonly Added[];
  } catch (error) {
    if (error instanceof Error && 'code' in error && error.code === 'ENOENT') return [];
    throw error;
  }
}

export function writeAdded(dataDir: string, added: readonly Added[]): void {
  const content = added.map(({ name, zone }) => ({ name, zone }));
  const temporary = `${addedFile(dataDir)}.new`;
  writeFileSync(temporary, `${JSON.stringify(content)}\n`);
  renameSync(temporary, addedFile(dataDir));
}

function addedFile(dataDir: string): string {
  return join(dataDir, 'added.json');
}

/** Returns `CIRCLET_INITIAL_MEMBERS` for the founders: `name=zone,...`. */
export function initialMembers(layout: Layout): string {
  return layout.storage.map(({ name, zone }) => `${name}=${zone}`).join(',');
}

/** Returns the NATS servers that `pod` is configured with. */
export function natsUrls({ shape, nats }: Layout, pod: string): readonly string[] {
  const urls = nats.map(({ ports }) => `nats://127.0.0.1:${ports.client}`);
  return shape.hasSides === true ? urls.filter((_, side) => side === sideOf(pod, urls.length)) : urls;
}

/** Assigns a pod to a side of a partition by the number that ends its name. */
export function sideOf(pod: string, sides: number): number {
  return Number(/\d+$/.exec(pod)?.[0] ?? 0) % sides;
}

function range(n: number): readonly number[] {
  return Array.from({ length: n }, (_, i) => i);
}
