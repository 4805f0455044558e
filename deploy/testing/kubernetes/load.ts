import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { LAST_RELEASE } from '@circlet/shared/testing/releases.ts';
import { expect } from 'vitest';
import type { Report } from './load-pod.ts';
import { CLIENT_NAMESPACE, NAMESPACE, OVERLAY, REGISTRY } from './settings.ts';
import { sh } from './shell.ts';

const ask = async <T>(route: string) =>
  JSON.parse(
    await sh(`kubectl get --raw /api/v1/namespaces/${CLIENT_NAMESPACE}/pods/load:9000/proxy/${route}`),
  ) as T;

/**
 * Runs `operation` under ten puts, ten gets and ten atomic increments a second. Then reads back everything that
 * the cluster has ever acknowledged, and returns the requests that failed.
 */
export async function failuresDuring(operation: () => Promise<unknown>): Promise<readonly string[]> {
  await startPod();
  await ask('start');
  await operation();
  const { requests, failures, acknowledged, lost } = await ask<Report>('stop');
  process.stdout.write(`${failures.length} of ${requests} requests failed; read back ${acknowledged} keys\n`);
  expect(lost).toEqual([]);
  expect(requests - failures.length).toBeGreaterThan(0);
  return failures;
}

export async function expectNoFailureDuring(operation: () => Promise<unknown>): Promise<void> {
  expect(await failuresDuring(operation)).toEqual([]);
}

/** Stores 4 MiB more. */
export async function fill(): Promise<void> {
  await startPod();
  expect(await ask('fill')).toEqual([204]);
}

/** Puts new values of 10 KB, or gets those of the last puts. Returns the number of requests. */
export async function sendLarge(requests: 'puts' | 'gets'): Promise<number> {
  await startPod();
  const statuses = await ask<readonly number[]>(requests);
  expect(new Set(statuses)).toEqual(new Set([requests === 'puts' ? 204 : 200]));
  return statuses.length;
}

/** Lists all that the load has stored, and returns the number of keys. */
export const countKeys = () => ask<number>('count');

/** The Kubernetes node of the load, which a scenario must spare. */
export async function nodeOfLoad(): Promise<string> {
  await startPod();
  return await sh(`kubectl -n ${CLIENT_NAMESPACE} get pod load -o jsonpath={.spec.nodeName}`);
}

/** The pod lives as long as the cluster's data. */
async function startPod(): Promise<void> {
  const secret = (name: string) => readFileSync(join(OVERLAY, 'secrets', name), 'utf8');
  const metadata = { name: 'load', namespace: CLIENT_NAMESPACE, labels: { 'circlet-client': 'true' } };
  const program = readFileSync(join(import.meta.dirname, 'load-pod.ts'), 'utf8');
  const container = {
    name: 'load',
    image: `${REGISTRY}/circlet-coordinator:${LAST_RELEASE}`,
    command: ['node', '/load/load.mts'],
    resources: { requests: { cpu: '300m' } },
    env: [
      { name: 'CIRCLET_URL', value: `https://circlet.${NAMESPACE}.svc` },
      { name: 'NODE_EXTRA_CA_CERTS', value: '/load/ca.crt' },
      { name: 'CIRCLET_TOKEN', valueFrom: { secretKeyRef: { name: 'load', key: 'token' } } },
    ],
    readinessProbe: { httpGet: { port: 9000 }, periodSeconds: 2 },
    volumeMounts: [{ name: 'load', mountPath: '/load' }],
  };
  const volumes = [{ name: 'load', secret: { secretName: 'load' } }];
  const items = [
    { kind: 'Namespace', metadata: { name: CLIENT_NAMESPACE } },
    { kind: 'ServiceAccount', metadata },
    {
      kind: 'Secret',
      metadata,
      stringData: { 'load.mts': program, 'ca.crt': secret('ca.crt'), token: secret('token') },
    },
    {
      kind: 'Pod',
      metadata,
      spec: { serviceAccountName: 'load', restartPolicy: 'Never', containers: [container], volumes },
    },
  ];
  await sh(
    `kubectl apply -f -; kubectl -n ${CLIENT_NAMESPACE} wait --for=condition=Ready --timeout=2m pod/load`,
    items.map((item) => JSON.stringify({ apiVersion: 'v1', ...item })).join('\n'),
  );
}
