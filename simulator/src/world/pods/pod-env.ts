import type { CoordinatorResponse } from '@circlet/coordinator/core/responses.ts';
import type { SipKey } from '@circlet/shared/hash/siphash.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import type { LogEvent } from '@circlet/shared/host/machine.ts';
import type { Prng } from '@circlet/shared/prng.ts';
import type { FoundingConfig } from '@circlet/shared/ring/founding.ts';
import type { Trace } from '../trace.ts';
import type { VirtualBus } from '../virtual-bus.ts';
import type { VirtualTime } from '../virtual-time.ts';
import type { WorldOptions } from '../world-options.ts';

/** What the world provides to its pods, and the callbacks through which they report. */
export interface PodEnv {
  readonly time: VirtualTime;
  readonly bus: VirtualBus;
  readonly trace: Trace;
  readonly random: Prng;
  readonly clusterKey: SipKey;
  readonly founding: FoundingConfig;
  readonly options: WorldOptions;
  zoneOf(pod: string): string;
  readonly onLog: (pod: string, event: LogEvent) => void;
  /** `ring` is the one that the coordinator had when it responded. */
  readonly onResponse: (call: number, response: CoordinatorResponse, ring: Ring | undefined) => void;
}

export const CLUSTER = 'sim';
export const CLUSTER_MARK = 'sim-mark';
