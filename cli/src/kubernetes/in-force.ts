import { hash, randomUUID } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { CircletError, connect } from '@circlet/client/index.ts';
import { jsonOf } from '@circlet/client/responses.ts';
import { EXIT } from '../output/exit-codes.ts';
import { Failure, reasonOf } from '../output/failure.ts';
import { say, sayWarning } from '../output/terminal.ts';
import { type ApiObject, Conflict, isReady, kubectlPatch, podsOf } from './cluster/kubectl.ts';
import { PortForward } from './cluster/port-forward.ts';
import { localUrl, signIn } from './cluster/tunnel.ts';
import type { SecretStore } from './secret-store.ts';
import { ACCESS } from './tokens.ts';

/** Without a reason to look at a pod, the kubelet takes up to 90 s to update its Secrets. The rest is for the reload. */
export const RELOADED_WITHIN_MS = 150_000;
const POLL_MS = 1_000;

class CannotTell extends Failure {}

/**
 * Returns once every coordinator that gets requests uses the cluster's access file. If it cannot tell, it says so and
 * returns false, because the change is stored and will come into force all the same.
 */
export async function awaitAccess(store: SecretStore): Promise<boolean> {
  const endsMs = performance.now() + RELOADED_WITHIN_MS;
  let why: string | undefined;
  try {
    for (const pod of await podsOf(store.namespace, 'coordinator')) refresh(store.namespace, pod);
    for (let round = 0; (why = await firstLag(store)) !== undefined && performance.now() < endsMs; round++) {
      if (round === 3) say(`Waiting: ${why}.`);
      await delay(POLL_MS);
      // Another command may have changed the file again.
      store.reload();
    }
  } catch (error) {
    if (!(error instanceof Failure)) throw error;
    why = error.message.replace(/\.$/, '');
  }
  if (why !== undefined)
    sayWarning(`the change is stored, but may take 90 s to reach the coordinators: ${why}.`);
  return why === undefined;
}

/** A change of a pod makes the kubelet update its Secrets at once. */
function refresh(namespace: string, { metadata: { name } }: ApiObject): void {
  try {
    kubectlPatch(namespace, 'pod', name, {
      metadata: { annotations: { 'circlet/secrets-read': randomUUID() } },
    });
  } catch (error) {
    // The pod has gone.
    if (!(error instanceof Conflict)) throw error;
  }
}

async function firstLag(store: SecretStore): Promise<string | undefined> {
  const pods = (await podsOf(store.namespace, 'coordinator')).filter(isReady);
  const lags = await Promise.all(pods.map(({ metadata }) => lagOf(store, metadata.name)));
  return lags.find((lag) => lag !== undefined);
}

async function lagOf(store: SecretStore, pod: string): Promise<string | undefined> {
  using forward = new PortForward(store.namespace, pod);
  try {
    const [port = 0] = await forward.ports;
    const { raw } = connect({ url: localUrl(store.kustomization, port), token: signIn(store), retry: false });
    const { fileSha256 } = jsonOf(await raw.request({ path: '/v1/access' }), {}) as { fileSha256?: string };
    if (fileSha256 === undefined) throw new CannotTell(`${pod} runs an earlier release`, EXIT.failure);
    return fileSha256 === hash('sha256', store.read(ACCESS), 'hex') ? undefined : `${pod} has not loaded it`;
  } catch (error) {
    if (error instanceof CircletError) return `${pod}: ${reasonOf(error)}`;
    // A pod that has just stopped is no longer listed in the next round.
    if (error instanceof Failure && !(error instanceof CannotTell) && !error.message.includes('forbidden'))
      return error.message.replace(/\.$/, '');
    throw error;
  }
}
