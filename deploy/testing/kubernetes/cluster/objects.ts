import type { Labels } from '../../manifests.ts';

/** A Kubernetes object, as the API returns it. */
export interface ApiObject {
  readonly metadata: {
    readonly name: string;
    readonly namespace?: string;
    readonly uid: string;
    readonly labels?: Labels;
    readonly annotations?: Labels;
    readonly deletionTimestamp?: string;
  };
  // oxlint-disable-next-line typescript/no-explicit-any -- the API server has validated it.
  readonly spec: any;
  // oxlint-disable-next-line typescript/no-explicit-any -- as above.
  readonly status: any;
}

export const PATHS = {
  nodes: '/api/v1/nodes',
  namespaces: '/api/v1/namespaces',
  pods: '/api/v1/pods',
  claims: '/api/v1/persistentvolumeclaims',
  volumes: '/api/v1/persistentvolumes',
  policies: '/apis/networking.k8s.io/v1/networkpolicies',
} as const;
export type Kind = keyof typeof PATHS;

/** What an add-on sees of the cluster. */
export interface Objects {
  readonly all: (kind: Kind) => readonly ApiObject[];
  readonly named: (kind: Kind, name: string | undefined) => ApiObject | undefined;
  readonly call: (method: string, path: string, body?: object) => Promise<Response>;
}
