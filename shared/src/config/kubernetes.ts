import type { Environment } from './options.ts';

/** The kubelet gives this variable to every container. */
export const isOnKubernetes = (env: Environment): boolean => Boolean(env['KUBERNETES_SERVICE_HOST']);
