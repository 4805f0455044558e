import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { until } from '@circlet/cluster/testing/until.ts';
import { atExit } from '@circlet/shared/testing/at-exit.ts';
import { Prng } from '@circlet/shared/prng.ts';
import { program } from 'commander';
import { Faults, KINDS } from './faults.ts';
import { Machines } from './machines.ts';
import { COORDINATORS, NATS, Pods, STORAGE } from './pods.ts';
import { SetWorkload } from './sets.ts';

/**
 * `npm run chaos`: runs a cluster on ten emulated machines (network namespaces). While clients write, it
 * kills, freezes and partitions the machines and fills their disks. On RocksDB, it also flips bits. It fails if an acknowledged write is
 * missing at the end. Needs root on Linux. All processes, mounts and network devices disappear when it exits.
 */
const FAULT_MS_MAX = 8_000;
/** The duration of every fifth fault: longer than the 15 s after which NATS drops a silent route. */
const LONG_FAULT_MS = 20_000;
const CALM_MS_MAX = 3_000;
const HEALED_MS = 120_000;
/** Set for the process inside the namespaces. */
const INSIDE = 'CIRCLET_CHAOS_INSIDE';

program
  .description('Inject faults into a cluster of real processes, and check for lost writes')
  .option('--seconds <n>', 'duration of the run', Number, 600)
  .option('--seed <n>', 'random seed', Number, Date.now() % 2 ** 31)
  .parse();
const { seconds, seed } = program.opts<{ readonly seconds: number; readonly seed: number }>();

if (process.env[INSIDE] === undefined) await runInNamespaces();
else await run();

/** Runs this script again in new namespaces. However it ends, the kernel then removes everything in them. */
async function runInNamespaces(): Promise<void> {
  const namespaceFlags = ['--net', '--mount', '--pid', '--fork', '--kill-child', '--mount-proc'];
  const self = [process.execPath, import.meta.filename, '--seconds', `${seconds}`, '--seed', `${seed}`];
  const inside = spawn('unshare', [...namespaceFlags, ...self], {
    env: { ...process.env, [INSIDE]: '1' },
    stdio: 'inherit',
  });
  atExit(() => inside.kill('SIGKILL'));
  const [status] = (await once(inside, 'exit')) as [number | null];
  process.exitCode = status ?? 1;
}

async function run(): Promise<void> {
  const prng = new Prng(seed);
  const random = () => prng.u32() / 2 ** 32;
  const directory = mkdtempSync(join(tmpdir(), 'circlet-chaos-'));
  const machines = new Machines([...NATS, ...STORAGE, ...COORDINATORS]);
  const pods = new Pods(machines, directory);
  const allReady = async () =>
    (await Promise.all(pods.names.map((name) => pods.isReady(name)))).every(Boolean);
  for (const name of pods.names) pods.start(name);
  await until('all pods are ready', allReady, 60_000);

  const sets = new SetWorkload(
    COORDINATORS.map((name) => pods.url(name)),
    random,
  );
  const faults = new Faults(machines, pods, random);
  const endMs = performance.now() + seconds * 1_000;
  while ((performance.now() < endMs || faults.injected < KINDS.length) && sets.violations.length === 0) {
    await sleep(random() * CALM_MS_MAX);
    const { description, undo } = await faults.inject();
    await sleep(faults.injected % 5 === 0 ? LONG_FAULT_MS : 1_000 + random() * FAULT_MS_MAX);
    undo();
    const secondsLeft = Math.max(0, Math.round((endMs - performance.now()) / 1_000));
    process.stdout.write(`${secondsLeft} s left  ${sets.succeeded} written  ${description}\n`);
  }
  await sets.stop();
  await sets.check(HEALED_MS);
  const violations = [...sets.violations, ...pods.violations];
  if (sets.succeeded < seconds)
    violations.push('too few writes were acknowledged for the run to be meaningful');
  const faultSummary = [...faults.counts].map(([kind, count]) => `${count} ${kind}`).join(', ');
  process.stdout.write(`Seed ${seed}: ${sets.succeeded} acknowledged writes; ${faultSummary}\n`);
  if (faults.counts.has('bit flipped'))
    process.stdout.write(
      `${pods.count('store_salvaged')} stores were salvaged, and ${pods.count('store_set_aside')} set aside.\n`,
    );
  if (violations.length > 0) {
    process.stderr.write(`${violations.join('\n')}\nThe logs are in ${directory}\n`);
    process.exit(1);
  }
  process.stdout.write('Nothing was lost.\n');
  await pods.stop();
  rmSync(directory, { recursive: true, force: true });
  process.exit(0);
}
