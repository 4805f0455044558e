import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { Readable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { type ApiObject, type Kind, type Objects, PATHS } from './objects.ts';
import { enforcePolicies } from './policies.ts';
import { provideVolumes } from './volumes.ts';

/**
 * What a cloud would add to the cluster: volumes, and the enforcement of NetworkPolicies. cluster.sh starts this in
 * the control plane's namespaces, as `node addons.ts API STATE_DIRECTORY CLUSTER_NAME`.
 */
const [api = '', state = '', cluster = ''] = process.argv.slice(2);
const { token } = JSON.parse(readFileSync(join(state, 'kubeconfig'), 'utf8')).users[0].user;
const KINDS = Object.keys(PATHS) as Kind[];
const caches = new Map<Kind, Map<string, ApiObject>>();
let isQueued = false;
let queue = Promise.resolve();

const objects: Objects = {
  all: (kind) => [...(caches.get(kind)?.values() ?? [])],
  named: (kind, name) => objects.all(kind).find(({ metadata }) => metadata.name === name),
  call: async (method, path, body) => {
    const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' };
    const response = await fetch(api + path, {
      method,
      headers,
      ...(body && { body: JSON.stringify(body) }),
    });
    if (!response.ok) throw new Error(`${method} ${path}: ${response.status} ${await response.text()}`);
    return response;
  },
};

async function listAndWatch(kind: Kind): Promise<void> {
  const list = (await (await objects.call('GET', PATHS[kind])).json()) as {
    readonly metadata: { readonly resourceVersion: string };
    readonly items: readonly ApiObject[];
  };
  const cache = new Map(list.items.map((object) => [object.metadata.uid, object]));
  caches.set(kind, cache);
  reconcileSoon();
  const query = `?watch=1&timeoutSeconds=240&resourceVersion=${list.metadata.resourceVersion}`;
  const { body } = await objects.call('GET', PATHS[kind] + query);
  for await (const line of createInterface({ input: Readable.from(body ?? [], { objectMode: false }) })) {
    const { type, object } = JSON.parse(line) as { type: string; object: ApiObject };
    if (type === 'ERROR') return;
    if (type === 'DELETED') cache.delete(object.metadata.uid);
    else cache.set(object.metadata.uid, object);
    reconcileSoon();
  }
}

function reconcileSoon(): void {
  if (isQueued || caches.size < KINDS.length) return;
  isQueued = true;
  queue = queue.then(reconcile);
}

async function reconcile(): Promise<void> {
  await sleep(30);
  isQueued = false;
  try {
    enforcePolicies(objects, cluster);
    await provideVolumes(objects, state);
  } catch (error) {
    process.stderr.write(`${String(error)}\n`);
    setTimeout(reconcileSoon, 1000);
  }
}

// An error ends the process, and cluster.sh starts it again.
await Promise.all(
  KINDS.map(async (kind) => {
    for (;;) await listAndWatch(kind);
  }),
);
