import { setTimeout as sleep } from 'node:timers/promises';
import { isScaledAway } from './scale.ts';

/**
 * What Kubernetes runs in a storage container before it tells it to stop (`preStop`). One that comes back is stopped at once. One that is
 * scaled away is told to drain, and this waits with it: the container ends when it has left, and this with it.
 */
const { env } = process;
/** The pod's own process. */
const POD = 1;
const TRIES = 12;
const TRY_AGAIN_MS = 5_000;

function drain(): void {
  process.kill(POD, 'SIGUSR2');
}

async function main(): Promise<void> {
  if (!(await isGoing())) return;
  drain();
  // One that has only begun may not hear the first.
  setInterval(drain, 60_000);
}

/** The API may be away for a moment, and a pod that stops without handing over takes one copy of its keys along. */
async function isGoing(): Promise<boolean> {
  for (let left = TRIES; ; left--) {
    try {
      return await isScaledAway(env['CIRCLET_NAME'] ?? '', {
        host: env['KUBERNETES_SERVICE_HOST'] ?? 'kubernetes.default.svc',
        port: env['KUBERNETES_SERVICE_PORT'] ?? '443',
        account: '/var/run/secrets/kubernetes.io/serviceaccount',
      });
    } catch (error) {
      if (left === 1) throw error;
      await sleep(TRY_AGAIN_MS);
    }
  }
}

main().catch((error: unknown) => {
  // It stops as if it came back: nothing is lost by that, and an operator can have it leave.
  process.stderr.write(`before-stop: ${error instanceof Error ? error.message : String(error)}\n`);
  process.exitCode = 1;
});
