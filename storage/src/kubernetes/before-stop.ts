import { setTimeout as sleep } from 'node:timers/promises';
import { isScaledAway } from './scale.ts';

/**
 * The `preStop` hook of a storage container. For a restart, it returns at once. If the pod is being scaled
 * away, it signals the node to drain and keeps running, which holds off SIGTERM. The container, and this hook
 * with it, ends when the node has left the cluster.
 */
const { env } = process;
/** The process id of the storage node in its container. */
const NODE_PID = 1;
const TRIES = 12;
const RETRY_MS = 5_000;

function drain(): void {
  process.kill(NODE_PID, 'SIGUSR2');
}

async function main(): Promise<void> {
  if (!(await isLeaving())) return;
  drain();
  // Repeat the signal, because a node that is still starting may miss it.
  setInterval(drain, 60_000);
}

/**
 * Returns whether the pod is being scaled away. Retries, because a pod that stops without draining takes one
 * replica of its keys with it.
 */
async function isLeaving(): Promise<boolean> {
  for (let left = TRIES; ; left--) {
    try {
      return await isScaledAway(env['CIRCLET_NAME'] ?? '', {
        host: env['KUBERNETES_SERVICE_HOST'] ?? 'kubernetes.default.svc',
        port: env['KUBERNETES_SERVICE_PORT'] ?? '443',
        account: '/var/run/secrets/kubernetes.io/serviceaccount',
      });
    } catch (error) {
      if (left === 1) throw error;
      await sleep(RETRY_MS);
    }
  }
}

main().catch((error: unknown) => {
  // Stop as for a restart. No data is lost, and an operator can still remove the member.
  process.stderr.write(`before-stop: ${error instanceof Error ? error.message : String(error)}\n`);
  process.exitCode = 1;
});
