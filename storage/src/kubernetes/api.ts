import { existsSync, readFileSync } from 'node:fs';
import { request } from 'node:https';
import { text } from 'node:stream/consumers';

/** The address of the Kubernetes API, and the pod's credentials for it. */
export interface ApiAccess {
  readonly host: string;
  readonly port: string;
  /** The service account directory, with `token`, `ca.crt` and `namespace`. */
  readonly account: string;
  /** A file with a token that outlasts the grace period. */
  readonly spareToken?: string;
}

export interface PodView {
  readonly name: string;
  readonly uid: string;
  readonly isReady: boolean;
  /** When the pod's deletion was requested, rounded to a second. Undefined unless it is terminating. */
  readonly deletedAtMs: number | undefined;
  /** A rollout is going to replace the pod. */
  readonly isOutdated: boolean;
  /** The pod has the annotation {@link STOP_NOW}. */
  readonly mustStopNow: boolean;
}

export interface SetView {
  readonly name: string;
  /** Pods with this ordinal or a higher one will not come back. */
  readonly ordinalsEnd: number;
  /** The StatefulSet was deleted together with its pods. Another may be about to replace it. */
  readonly isDeleted: boolean;
  /** Undefined if the account may not list pods, as when its Role has been deleted. */
  readonly pods: readonly PodView[] | undefined;
  /** The pods that the StatefulSet wants, but that have no machine or do not exist yet. */
  readonly unplaced: readonly string[];
}

/** What Kubernetes says of a StatefulSet. It is `ending` if all of its pods stop, and `unknown` if the API does not tell. */
export type KubernetesView = SetView | 'ending' | 'unknown';

export const STOP_NOW = 'circlet/stop-now';
const TIMEOUT_MS = 5_000;

interface Metadata {
  readonly name: string;
  readonly uid: string;
  readonly generation?: number;
  readonly labels?: Readonly<Record<string, string>>;
  readonly annotations?: Readonly<Record<string, string>>;
  readonly finalizers?: readonly string[];
  readonly ownerReferences?: readonly object[];
  readonly deletionTimestamp?: string;
  readonly deletionGracePeriodSeconds?: number;
}

interface StatefulSet {
  readonly metadata?: Metadata;
  readonly spec?: {
    readonly replicas?: number;
    readonly ordinals?: { readonly start?: number };
    readonly selector?: { readonly matchLabels?: Readonly<Record<string, string>> };
    readonly updateStrategy?: {
      readonly type: string;
      readonly rollingUpdate?: { readonly partition?: number };
    };
  };
  readonly status?: { readonly observedGeneration?: number; readonly updateRevision?: string };
}

interface Pod {
  readonly metadata: Metadata;
  readonly spec?: { readonly nodeName?: string };
  readonly status?: { readonly conditions?: readonly { readonly type: string; readonly status: string }[] };
}

/** Returns the ordinal of a pod of the StatefulSet `set`, or undefined for any other name. */
export function ordinalIn(set: string, pod: string): number | undefined {
  const [, prefix, ordinal] = /^(.+)-(\d+)$/.exec(pod) ?? [];
  return prefix === set ? Number(ordinal) : undefined;
}

/** The calls that the `preStop` hook makes. Each throws if the API gives no result. */
export class KubernetesApi {
  private readonly access: ApiAccess;
  /** As last read, so that a drain goes on while the StatefulSet is replaced. */
  private ordinalsEnd = Number.POSITIVE_INFINITY;

  constructor(access: ApiAccess) {
    this.access = access;
  }

  /** Reads the StatefulSet to which the pod belongs. */
  async view(pod: string): Promise<KubernetesView> {
    const name = /^(.+)-\d+$/.exec(pod)?.[1];
    if (name === undefined) throw new Error(`"${pod}" is not the name of a StatefulSet pod`);
    const namespace = `namespaces/${this.read('namespace')}`;
    const [found, space] = await Promise.all([
      this.call<StatefulSet>(`/apis/apps/v1/${namespace}/statefulsets/${name}`, [401, 403, 404]),
      this.call<{ readonly metadata: Metadata }>(`/api/v1/${namespace}`, [401, 403]),
    ]);
    // Kubernetes deletes a namespace's pods before its StatefulSets.
    if (typeof space !== 'number' && space.metadata.deletionTimestamp !== undefined) return 'ending';
    // The account may have been deleted with the cluster, but its token may also just have expired.
    if (found === 401 || found === 403) return 'unknown';
    const set = typeof found === 'number' ? {} : found;
    const { replicas, ordinals, selector } = set.spec ?? {};
    if (replicas === 0) return 'ending';
    if (replicas !== undefined) this.ordinalsEnd = (ordinals?.start ?? 0) + replicas;
    else if (found !== 404) throw new Error('the StatefulSet has no replica count');
    const labels = Object.entries(selector?.matchLabels ?? {}).map((pair) => pair.join('='));
    const path = `/api/v1/${namespace}/pods?labelSelector=${encodeURIComponent(labels.join(','))}`;
    const list = await this.call<{ readonly items: readonly Pod[] }>(path, [403]);
    const pods = typeof list === 'number' ? undefined : list.items;
    const own = pods?.find(({ metadata }) => metadata.name === pod);
    // `--cascade=orphan` leaves the pods running for the next StatefulSet.
    const isOrphan =
      set.metadata?.finalizers?.includes('orphan') === true ||
      (own !== undefined && own.metadata.ownerReferences === undefined);
    return {
      name,
      ordinalsEnd: this.ordinalsEnd,
      isDeleted: (found === 404 || set.metadata?.deletionTimestamp !== undefined) && !isOrphan,
      pods: pods?.map((each) => podView(each, name, set)),
      unplaced: pods === undefined ? [] : unplacedOf(pods, name, set),
    };
  }

  /** Adds an event for `kubectl describe pod`, if the account may. */
  async announceWait({ name, uid }: PodView, message: string): Promise<void> {
    const namespace = this.read('namespace');
    const now = new Date().toISOString();
    await this.call(`/api/v1/namespaces/${namespace}/events`, [403], {
      metadata: { generateName: `${name}.` },
      involvedObject: { apiVersion: 'v1', kind: 'Pod', namespace, name, uid },
      source: { component: 'circlet' },
      type: 'Normal',
      reason: 'WaitingToStop',
      message,
      firstTimestamp: now,
      lastTimestamp: now,
    });
  }

  /** Unlike a deletion, an eviction respects the disruption budget. A pod that is already gone counts as evicted. */
  async evict({ name, uid }: PodView): Promise<void> {
    await this.call(`/api/v1/namespaces/${this.read('namespace')}/pods/${name}/eviction`, [404, 409], {
      apiVersion: 'policy/v1',
      kind: 'Eviction',
      metadata: { name },
      deleteOptions: { preconditions: { uid } },
    });
  }

  private read(name: string): string {
    return readFileSync(`${this.access.account}/${name}`, 'utf8').trim();
  }

  /** Returns the response's body, or its status if that is one of `expected`. */
  private async call<T extends object>(
    path: string,
    expected: readonly number[],
    body?: object,
  ): Promise<T | number> {
    const { spareToken } = this.access;
    const method = body === undefined ? 'GET' : 'POST';
    let [status, content] = await this.send(method, path, this.read('token'), body);
    // The kubelet renews no token of a terminating pod, and on some clusters the usual one lasts only an hour.
    if (status === 401 && spareToken !== undefined && existsSync(spareToken))
      [status, content] = await this.send(method, path, readFileSync(spareToken, 'utf8').trim(), body);
    if (expected.includes(status)) return status;
    if (status >= 300) throw new Error(`the Kubernetes API answered ${status} to ${method} ${path}`);
    return JSON.parse(content) as T;
  }

  private send(method: string, path: string, token: string, body?: object): Promise<[number, string]> {
    const { host, port } = this.access;
    const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' };
    const signal = AbortSignal.timeout(TIMEOUT_MS);
    return new Promise((resolve, reject) => {
      request({ host, port, path, method, headers, signal, ca: this.read('ca.crt') }, (response) => {
        text(response).then((content) => resolve([response.statusCode ?? 0, content]), reject);
      })
        .on('error', reject)
        .end(body && JSON.stringify(body));
    });
  }
}

function unplacedOf(pods: readonly Pod[], setName: string, { spec }: StatefulSet): string[] {
  const placed = new Set(
    pods.filter((pod) => pod.spec?.nodeName !== undefined).map(({ metadata }) => metadata.name),
  );
  const start = spec?.ordinals?.start ?? 0;
  const wanted = Array.from({ length: spec?.replicas ?? 0 }, (_, i) => `${setName}-${start + i}`);
  return wanted.filter((name) => !placed.has(name));
}

function podView({ metadata, status }: Pod, setName: string, set: StatefulSet): PodView {
  const { name, uid, labels, annotations, deletionTimestamp, deletionGracePeriodSeconds = 0 } = metadata;
  const strategy = set.spec?.updateStrategy;
  const firstUpdated = (set.spec?.ordinals?.start ?? 0) + (strategy?.rollingUpdate?.partition ?? 0);
  const isInRollout =
    strategy?.type === 'RollingUpdate' &&
    set.status?.observedGeneration === set.metadata?.generation &&
    (ordinalIn(setName, name) ?? -1) >= firstUpdated;
  return {
    name,
    uid,
    isReady: status?.conditions?.some((each) => each.type === 'Ready' && each.status === 'True') === true,
    // The timestamp is the end of the grace period.
    deletedAtMs:
      deletionTimestamp === undefined
        ? undefined
        : Date.parse(deletionTimestamp) - deletionGracePeriodSeconds * 1000,
    isOutdated: isInRollout && labels?.['controller-revision-hash'] !== set.status?.updateRevision,
    mustStopNow: annotations?.[STOP_NOW] === 'true',
  };
}
