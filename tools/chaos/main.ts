import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { until } from '@circlet/cluster/testing/until.ts';
import { atExit } from '@circlet/shared/adapters/at-exit.ts';
import { Prng } from '@circlet/shared/prng.ts';
import { program } from 'commander';
import { Faults, KINDS } from './faults.ts';
import { Machines } from './machines.ts';
import { COORDINATORS, NATS, Pods, STORAGE } from './pods.ts';
import { Sets } from './sets.ts';

/**
 * `npm run chaos`: ten machines on this one, in network namespaces, while clients write and machines are killed, frozen, cut off and filled up. It ends with an
 * error when an acknowledged write is not there at the end. Needs root on Linux; everything that it makes is gone with it.
 */
const FAULT_MS_MAX = 8_000;
/** Of every fifth: NATS gives a silent route up after 15 s. */
const LONG_FAULT_MS = 20_000;
const CALM_MS_MAX = 3_000;
const HEALED_MS = 120_000;
/** Set for the process inside the namespaces. */
const INSIDE = 'CIRCLET_CHAOS_INSIDE';

program
  .description('Break a cluster of real processes, and look for writes that are lost')
  .option('--seconds <n>', 'how long', Number, 600)
  .option('--seed <n>', 'what is drawn', Number, Date.now() % 2 ** 31)
  .parse();
const { seconds, seed } = program.opts<{ readonly seconds: number; readonly seed: number }>();

if (process.env[INSIDE] === undefined) await enter();
else await run();

/** This again, in namespaces of its own: when it ends, however it does, so does everything in them. */
async function enter(): Promise<void> {
  const apart = ['--net', '--mount', '--pid', '--fork', '--kill-child', '--mount-proc'];
  const self = [process.execPath, import.meta.filename, '--seconds', `${seconds}`, '--seed', `${seed}`];
  const inside = spawn('unshare', [...apart, ...self], {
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

  const sets = new Sets(
    COORDINATORS.map((name) => pods.url(name)),
    random,
  );
  const faults = new Faults(machines, pods, random);
  const endMs = performance.now() + seconds * 1_000;
  while ((performance.now() < endMs || faults.begun < KINDS.length) && sets.violations.length === 0) {
    await sleep(random() * CALM_MS_MAX);
    const { what, undo } = faults.begin();
    await sleep(faults.begun % 5 === 0 ? LONG_FAULT_MS : 1_000 + random() * FAULT_MS_MAX);
    undo();
    const left = Math.max(0, Math.round((endMs - performance.now()) / 1_000));
    process.stdout.write(`${left} s left  ${sets.succeeded} written  ${what}\n`);
  }
  await sets.stop();
  await sets.check(HEALED_MS);
  const violations = [...sets.violations, ...pods.violations];
  if (sets.succeeded < seconds) violations.push('too few writes were acknowledged to show anything');
  const told = [...faults.counts].map(([kind, count]) => `${count} ${kind}`).join(', ');
  process.stdout.write(`Seed ${seed}: ${sets.succeeded} acknowledged writes; ${told}\n`);
  if (violations.length > 0) {
    process.stderr.write(`${violations.join('\n')}\nThe logs are in ${directory}\n`);
    process.exit(1);
  }
  process.stdout.write('Nothing was lost.\n');
  await pods.stop();
  rmSync(directory, { recursive: true, force: true });
  process.exit(0);
}
