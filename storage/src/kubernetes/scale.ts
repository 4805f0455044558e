import { readFileSync } from 'node:fs';
import { request } from 'node:https';
import { json } from 'node:stream/consumers';

/** Where a pod finds the Kubernetes API, and who it is there. */
export interface InCluster {
  readonly host: string;
  readonly port: string;
  /** Folder with `token`, `ca.crt` and `namespace`. */
  readonly account: string;
}

const ANSWER_MS_MAX = 5_000;

/**
 * Whether this pod of a StatefulSet is one more than there are to be: then it does not come back. Throws when the API does not say.
 */
export async function isScaledAway(pod: string, { host, port, account }: InCluster): Promise<boolean> {
  const [, set, number] = /^(.+)-(\d+)$/.exec(pod) ?? [];
  if (set === undefined) throw new Error(`"${pod}" is no name of a pod in a StatefulSet`);
  const read = (name: string) => readFileSync(`${account}/${name}`, 'utf8').trim();
  const path = `/apis/apps/v1/namespaces/${read('namespace')}/statefulsets/${set}`;
  const found = (await get({ host, port, path, ca: read('ca.crt'), token: read('token') })) as {
    readonly metadata?: { readonly deletionTimestamp?: string };
    readonly spec?: { readonly replicas?: number; readonly ordinals?: { readonly start?: number } };
  };
  const { replicas, ordinals } = found.spec ?? {};
  // With no pods left, and deleted as a whole, it is to keep what it has: its volumes stay.
  if (found.metadata?.deletionTimestamp !== undefined || replicas === 0) return false;
  if (replicas === undefined) throw new Error('the StatefulSet does not say how many pods there are to be');
  return Number(number) >= (ordinals?.start ?? 0) + replicas;
}

function get(of: {
  readonly host: string;
  readonly port: string;
  readonly path: string;
  readonly ca: string;
  readonly token: string;
}): Promise<unknown> {
  const { token, ...where } = of;
  return new Promise((resolve, reject) => {
    const asking = request(
      { ...where, headers: { authorization: `Bearer ${token}` }, timeout: ANSWER_MS_MAX },
      (answer) => {
        if (answer.statusCode === 200) json(answer).then(resolve, reject);
        else reject(new Error(`the Kubernetes API answered ${answer.statusCode}`));
      },
    );
    asking.on('timeout', () => asking.destroy(new Error('the Kubernetes API does not answer')));
    asking.on('error', reject);
    asking.end();
  });
}
