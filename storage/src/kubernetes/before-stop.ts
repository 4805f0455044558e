import { appendFileSync } from 'node:fs';
import { get } from 'node:http';
import { json } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { type HealthReport, STRICT_PROBE } from '@circlet/otel/health-server.ts';
import { createLogger } from '@circlet/otel/log.ts';
import { KubernetesApi, type KubernetesView, type PodView } from './api.ts';
import { StopOrder } from './stop-order.ts';

/**
 * The `preStop` hook of a storage container. While it runs, the kubelet holds back SIGTERM and the node keeps
 * serving. It returns when it is the pod's {@link StopOrder} to stop. If the pod is being scaled away, it signals the node
 * to drain instead, and ends with the container when the node has left the cluster.
 */
const { env } = process;
/** The process id of the storage node in its container. */
const NODE_PID = 1;
const POLL_MS = 2_000;
const NODE_TIMEOUT_MS = 5_000;
/** Deletions are stamped in whole seconds. After this long, every pod that could share our stamp has it. */
const STAMP_MS = 1_000;

const name = env['CIRCLET_NAME'] ?? '';
const logger = createLogger({ role: 'storage', name, level: 'info', destination: { write: writeToPodLog } });
const api = new KubernetesApi({
  host: env['KUBERNETES_SERVICE_HOST'] ?? 'kubernetes.default.svc',
  port: env['KUBERNETES_SERVICE_PORT'] ?? '443',
  account: '/var/run/secrets/kubernetes.io/serviceaccount',
  spareToken: '/secrets/api/token',
});
let hasApiResponded = false;
let lastReason = '';
let lastError = '';

const turn = new StopOrder(name);
for (await sleep(STAMP_MS); ; await sleep(POLL_MS)) {
  const kubernetes = await kubernetesView();
  if (kubernetes === undefined) continue;
  const verdict = turn.decide(kubernetes, await nodeReport(), performance.timeOrigin + performance.now());
  if (verdict.kind === 'stop') {
    logger.info({ reason: verdict.why }, 'stop_allowed');
    break;
  }
  // The signal is repeated, because a node that is still starting may miss it.
  if (verdict.kind === 'drain') process.kill(NODE_PID, 'SIGUSR2');
  else {
    const failures = (await Promise.all(verdict.evict.map(evict))).flat();
    const pods = typeof kubernetes === 'object' ? kubernetes.pods : undefined;
    await reportWait(
      [verdict.why, ...failures].join('; '),
      pods?.find((pod) => pod.name === name),
    );
  }
}

/** Returns undefined if it is worth asking again. */
async function kubernetesView(): Promise<KubernetesView | undefined> {
  try {
    const view = await api.view(name);
    hasApiResponded = true;
    return view;
  } catch (error) {
    if (!hasApiResponded) {
      logFailure(error);
      return 'unknown';
    }
    // While the API is down, Kubernetes could not start this pod's successor either.
    await reportWait(`cannot read the StatefulSet: ${String(error)}`);
    return undefined;
  }
}

/** Returns undefined if the node is starting or hangs. */
function nodeReport(): Promise<HealthReport | undefined> {
  const url = `http://127.0.0.1:${env['CIRCLET_METRICS_PORT'] ?? ''}/healthz/ready`;
  const options = { headers: STRICT_PROBE, signal: AbortSignal.timeout(NODE_TIMEOUT_MS), agent: false };
  return new Promise((resolve) => {
    const giveUp = () => resolve(undefined);
    get(url, options, (response) => {
      (json(response) as Promise<HealthReport>).then(resolve, giveUp);
    }).on('error', giveUp);
  });
}

/** Returns the reason if it failed. */
async function evict(pod: PodView): Promise<readonly string[]> {
  try {
    await api.evict(pod);
    logger.info({ pod: pod.name }, 'outdated_pod_evicted');
    return [];
  } catch (error) {
    return [`cannot evict ${pod.name}: ${String(error)}`];
  }
}

async function reportWait(reason: string, pod?: PodView): Promise<void> {
  if (reason === lastReason) return;
  lastReason = reason;
  logger.info({ reason }, 'waiting_to_stop');
  if (pod !== undefined) await api.announceWait(pod, reason).catch(logFailure);
}

function logFailure(error: unknown): void {
  if (String(error) !== lastError) logger.warn({ error: String(error) }, 'kubernetes_call_failed');
  lastError = String(error);
}

/** Kubernetes keeps a hook's own output only if the hook fails, so the lines go to the node's. */
function writeToPodLog(line: string): void {
  try {
    appendFileSync(`/proc/${NODE_PID}/fd/1`, line);
  } catch {
    process.stderr.write(line);
  }
}
