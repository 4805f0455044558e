import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { must } from '@circlet/shared/assert.ts';
import { atExit } from '@circlet/shared/testing/at-exit.ts';
import { buildah, circletArchives, natsArchives, pauseArchive, tagOfCheckout } from './archives.ts';
import { CLIENT_NAMESPACE, CLUSTER_SH, HOME, NAMESPACE, ROOT, WORK } from './settings.ts';

/** `npm run test:kubernetes [-- --keep] [VITEST ARGUMENTS]`; see README.md. Exits with 2 if it cannot run here. */
const { env } = process;
const keeps = process.argv.includes('--keep');
const filters = process.argv.slice(2).filter((argument) => argument !== '--keep');
const isOwn = !env['KUBECONFIG'];
const loadCommand = env['KUBE_LOAD_IMAGE'];
env['KUBE_HOME'] = HOME;

const run = (command: string, ...args: readonly string[]) =>
  execFileSync(command, args, { stdio: 'inherit' });

const obstacle = isOwn ? obstacleToOwnCluster() : obstacleToGivenCluster();
if (obstacle !== undefined) {
  process.stderr.write(`SKIPPED: the scenarios on Kubernetes. ${obstacle}\n`);
  process.exit(2);
}

const tag = tagOfCheckout();
if (!keeps) atExit(takeDown);
if (isOwn) startOwnCluster();
else giveImages();

mkdirSync(WORK, { recursive: true });
const vitest = ['vitest', 'run', '--config', join(import.meta.dirname, 'vitest.config.ts'), ...filters];
const [command = '', ...args] = isOwn ? [CLUSTER_SH, 'run', ...vitest] : vitest;
const scenarios = spawn(command, args, {
  cwd: ROOT,
  stdio: 'inherit',
  // In a process group of their own, so that one signal also ends their kubectl commands.
  detached: true,
  env: { ...env, KUBE_TAG: tag, ...(isOwn && { KUBE_IS_OWN: 'true', KUBE_SHARED_CLASS: 'shared' }) },
});
const interrupt = () => process.kill(-must(scenarios.pid, 'the scenarios have started'), 'SIGTERM');
const [status] = await once(scenarios, 'close').finally(atExit(interrupt));
if (keeps && isOwn) process.stdout.write(`The cluster still runs. "${CLUSTER_SH} down" stops it.\n`);
process.exitCode = status === 0 ? 0 : 1;

function obstacleToOwnCluster(): string | undefined {
  if (spawnSync('go', ['version']).status !== 0) return 'Building the image of NATS needs Go.';
  const check = spawnSync(CLUSTER_SH, ['check'], { encoding: 'utf8' });
  return check.status === 0 ? undefined : `${check.stderr.trim()}. Set KUBECONFIG to use another cluster.`;
}

/** KUBECONFIG alone is no consent: it may just be the cluster that this shell always uses. */
function obstacleToGivenCluster(): string | undefined {
  if (loadCommand === undefined && env['KUBE_REGISTRY'] === undefined)
    return 'To run them on the cluster in KUBECONFIG, whose nodes they drain, set KUBE_LOAD_IMAGE or KUBE_REGISTRY. Otherwise unset KUBECONFIG.';
  if (process.getuid?.() !== 0 || spawnSync('buildah', ['--version']).status !== 0)
    return 'Building the images needs buildah and root.';
  return spawnSync('kubectl', ['version']).status === 0 ? undefined : 'kubectl does not reach the cluster.';
}

function startOwnCluster(): void {
  run(CLUSTER_SH, 'install');
  pauseArchive();
  const archives = [...natsArchives(), ...circletArchives(tag)];
  run(CLUSTER_SH, 'up', ...archives.map(({ file }) => file));
  // An overlay that has outlived its cluster names Secrets that the new one lacks.
  const isInstalled = spawnSync(CLUSTER_SH, ['kubectl', 'get', 'namespace', NAMESPACE]).status === 0;
  if (!isInstalled) rmSync(WORK, { recursive: true, force: true });
}

function giveImages(): void {
  for (const { name, file } of circletArchives(tag)) {
    if (loadCommand === undefined)
      buildah('push', buildah('pull', '--quiet', `docker-archive:${file}`), name);
    else run('sh', '-c', `${loadCommand} "$0"`, file);
  }
}

function takeDown(): void {
  // In a session of its own, because after Ctrl-C `npm run verify` signals all that its steps have started.
  if (isOwn) run('setsid', '--wait', CLUSTER_SH, 'down');
  else run('kubectl', 'delete', 'namespace', '--ignore-not-found', NAMESPACE, CLIENT_NAMESPACE);
  rmSync(WORK, { recursive: true, force: true });
}
