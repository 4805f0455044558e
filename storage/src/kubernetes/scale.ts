import { readFileSync } from 'node:fs';
import { request } from 'node:https';
import { json } from 'node:stream/consumers';

/** The address of the Kubernetes API, and the pod's credentials for it. */
export interface KubernetesApi {
  readonly host: string;
  readonly port: string;
  /** The service account directory, with `token`, `ca.crt` and `namespace`. */
  readonly account: string;
}

const TIMEOUT_MS = 5_000;

/**
 * Returns whether the pod's ordinal is beyond its StatefulSet's replica count, so that it will not come back.
 * Throws if the API gives no result.
 */
export async function isScaledAway(pod: string, { host, port, account }: KubernetesApi): Promise<boolean> {
  const [, set, number] = /^(.+)-(\d+)$/.exec(pod) ?? [];
  if (set === undefined) throw new Error(`"${pod}" is not the name of a StatefulSet pod`);
  const read = (name: string) => readFileSync(`${account}/${name}`, 'utf8').trim();
  const path = `/apis/apps/v1/namespaces/${read('namespace')}/statefulsets/${set}`;
  const statefulSet = (await get({ host, port, path, ca: read('ca.crt'), token: read('token') })) as {
    readonly metadata?: { readonly deletionTimestamp?: string };
    readonly spec?: { readonly replicas?: number; readonly ordinals?: { readonly start?: number } };
  };
  const { replicas, ordinals } = statefulSet.spec ?? {};
  // Scaling to zero or deleting the StatefulSet stops the whole cluster. The volumes stay, so the nodes keep
  // their data.
  if (statefulSet.metadata?.deletionTimestamp !== undefined || replicas === 0) return false;
  if (replicas === undefined) throw new Error('the StatefulSet has no replica count');
  return Number(number) >= (ordinals?.start ?? 0) + replicas;
}

function get(options: {
  readonly host: string;
  readonly port: string;
  readonly path: string;
  readonly ca: string;
  readonly token: string;
}): Promise<unknown> {
  const { token, ...target } = options;
  return new Promise((resolve, reject) => {
    const pending = request(
      { ...target, headers: { authorization: `Bearer ${token}` }, timeout: TIMEOUT_MS },
      (response) => {
        if (response.statusCode === 200) json(response).then(resolve, reject);
        else reject(new Error(`the Kubernetes API answered ${response.statusCode}`));
      },
    );
    pending.on('timeout', () => pending.destroy(new Error('the request to the Kubernetes API timed out')));
    pending.on('error', reject);
    pending.end();
  });
}
