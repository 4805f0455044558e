import { execFileSync } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { tmpdir } from 'node:os';
import { setTimeout } from 'node:timers/promises';
import { type Command, Option } from 'commander';
import { startEtcd } from '../peers/etcd.ts';
import { type StoreOptions, storesOf } from '../peers/stores.ts';
import type { AtomicTarget, Target } from '../peers/target.ts';
import { aboveZero, checkoutsOf, positive } from '../runner/flags.ts';
import { measureAll } from '../runner/load.ts';
import { print } from '../runner/report.ts';
import { CIRCLET_NAMES, measureCirclet } from './circlet-rows.ts';
import { highestRate } from './highest-rate.ts';
import { CONNECTIONS, Meter, type Mix, type Outcome, type Settings } from './meter.ts';
import { Volumes } from './volumes.ts';

export type VolumeOptions = Settings &
  StoreOptions & { volume?: number; only?: string[]; search?: string[]; circlet: boolean };

const MIXES = ['overwrite', 'replace', 'new-key', 'atomic'] as const;
export const VOLUME_NAMES: readonly string[] = [...MIXES, ...CIRCLET_NAMES];
const ATOMIC_KEYS = 5_000;
const P99_MS_MAX = 50;

export function withVolumeOptions(command: Command): Command {
  return command
    .optionsGroup("On a cloud's volume:")
    .addOption(
      new Option('--volume [iops]', 'measure latency with a limited disk for each node; needs root')
        .preset('3000')
        .argParser(positive),
    )
    .option('--rate <n>', 'requests a second, half of them puts', positive, 600)
    .option('--overload-rate <n>', 'puts a second in the workload `overload`', positive, 8_000)
    .option('--seconds <n>', 'length of a row', aboveZero, 45)
    .option('--warm-up <seconds>', 'unmeasured load after each start', aboveZero, 8)
    .addOption(new Option('--search <names...>', 'workloads whose highest rate is searched').choices(MIXES))
    .option('--no-circlet', 'measure only the other stores')
    .optionsGroup('Options:');
}

/** Latency on a cloud's volume. One store runs at a time, and is loaded once, before its disks are limited. */
export async function measureOnVolumes(iops: number, options: VolumeOptions): Promise<void> {
  const { only = VOLUME_NAMES, search = [] } = options;
  const chosen = MIXES.filter((name) => only.includes(name) || search.includes(name));
  const stores = storesOf(options, CONNECTIONS, 'load');
  const count = chosen.length > 0 ? stores.length : checkoutsOf(options).length;
  print(
    `${iops} IOPS a node. Latency is p50 / p99 / p99.9 in ms. Disk ops are per served request, over all nodes.`,
  );
  for (const start of stores.slice(options.circlet ? 0 : 1, count)) {
    using volumes = new Volumes(iops);
    await using target = await start();
    const meter = new Meter(target, options, volumes);
    const overwrite = meter.overwrites(target);
    const { atomic, replace } = target;
    await load(meter);
    const mixes = {
      overwrite,
      replace: replace && meter.overwrites({ put: replace, get: (client, key) => target.get(client, key) }),
      'new-key': { ...overwrite, put: newKeyPutOf(target, meter) },
      atomic: chosen.includes('atomic') && atomic && (await atomicMixOf(atomic, meter)),
    };
    limitDisks(meter);
    for (const name of chosen) {
      const mix = mixes[name];
      if (!mix) continue;
      // New keys run the code that overwrites have compiled.
      if (name !== 'new-key' || name === chosen[0]) await meter.warmUp(mix);
      const outcome = await meter.rounds(name, mix);
      if (search.includes(name)) await searchRate(meter, name, mix, outcome);
    }
    if (target.cluster) await measureCirclet(target.cluster, meter, only);
  }
  if (!options.etcd || !only.includes('production')) return;
  using volumes = new Volumes(iops);
  await using etcd = await startEtcd(true);
  const meter = new Meter(etcd, options, volumes);
  await load(meter);
  limitDisks(meter);
  await meter.warmUp(meter.overwrites(etcd));
  await meter.rounds('production', meter.overwrites(etcd));
}

async function load(meter: Meter): Promise<void> {
  const { keys } = meter.settings;
  const beganMs = performance.now();
  await meter.target.fill(keys, meter.value);
  meter.print('load', `${keys} keys in ${((performance.now() - beganMs) / 1000).toFixed(0)} s`);
}

function limitDisks({ target, volumes }: Meter): void {
  // Otherwise the first sync on a volume would pay for the load.
  execFileSync('sync', ['--file-system', tmpdir()]);
  volumes.attach(target.cluster?.servers.storage ?? Object.values(target.servers).flat());
}

function newKeyPutOf(target: Target, { settings, value }: Meter): Required<Mix>['put'] {
  let next = settings.keys;
  return (client) => target.put(client, next++, value);
}

async function atomicMixOf(atomic: AtomicTarget, { settings, value }: Meter): Promise<Required<Mix>> {
  const keys = Math.min(settings.keys, ATOMIC_KEYS);
  const idle: number[] = [];
  // A key has one writer at a time, and none after a write of unknown outcome, so no comparison fails.
  const write = async (client: number, key: number) => {
    await atomic.compareAndSet(client, key, value);
    idle.push(key);
  };
  await measureAll({ clients: settings.clients, operations: keys, run: write });
  let next = keys;
  return {
    put: (client) => write(client, idle.shift() ?? next++),
    get: (client) => atomic.get(client, randomInt(keys)),
  };
}

const isGood = ({ p99Ms, failures }: Outcome) =>
  failures === 0 && Math.max(p99Ms.put, p99Ms.get) < P99_MS_MAX;

async function searchRate(meter: Meter, name: string, mix: Mix, first: Outcome): Promise<void> {
  const found = await highestRate({ rate: meter.settings.rate, held: isGood(first) }, async (rate, trial) => {
    const end = setTimeout(meter.settings.seconds * (trial === 'full' ? 1000 : 200));
    return isGood(await meter.row(`  ${trial} trial`, mix, rate, end));
  });
  meter.print(
    name,
    `highest rate with p99 below ${P99_MS_MAX} ms: ${found === 0 ? 'none found' : `${found}/s`}`,
  );
}
