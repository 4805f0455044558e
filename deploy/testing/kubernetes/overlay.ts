import { copyFileSync, existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFailed } from 'vitest';
import { type Document, parse, parseDocument, type YAMLSeq } from 'yaml';
import { pods } from './pods.ts';
import {
  CLIENT_NAMESPACE,
  INIT_OPTIONS,
  NAMESPACE,
  OVERLAY,
  REGISTRY,
  SHARED_CLASS,
  TAG,
  WORK,
} from './settings.ts';
import { commands, deleteNamespace, kubectl, manual, sh } from './shell.ts';

/** How an overlay differs from what `circlet kubernetes init` wrote. */
export interface Changes {
  readonly size?: number;
  readonly tag?: string;
  /** Variables of the storage container. */
  readonly env?: Readonly<Record<string, string>>;
  /** Settings in the ConfigMap `circlet`. Each replaces one of the same name. */
  readonly literals?: readonly string[];
  readonly components?: readonly string[];
  readonly patches?: readonly { readonly kind: string; readonly name: string; readonly patch: object }[];
  /** By field of the kustomization, further entries in YAML, as the manual gives them. */
  readonly entries?: Readonly<Record<string, string>>;
}

/** With three pods, every key is on all of them, so that requests fail whenever two are down. */
const SIZE = 3;
const KUSTOMIZATION = join(OVERLAY, 'kustomization.yaml');
const NAMESPACE_FILE = join(OVERLAY, 'namespace.yaml');
const ORIGINAL = join(WORK, 'original.yaml');
/** Exists after a failed scenario, which can leave a cluster that `apply` does not repair, such as one with N=5. */
const FAILED = join(WORK, 'failed');
const INIT = 'circlet kubernetes init my-cluster';

/** Deletes the cluster, and returns the manual's commands that start a new one. `init` also creates the secrets. */
export async function startOver(): Promise<{ readonly init: string; readonly apply: string }> {
  recordFailure();
  await Promise.all([NAMESPACE, CLIENT_NAMESPACE].map(deleteNamespace));
  for (const path of [OVERLAY, ORIGINAL, FAILED]) rmSync(path, { recursive: true, force: true });
  const options = `--registry ${REGISTRY} --tag ${TAG} --namespace ${NAMESPACE} ${INIT_OPTIONS}`;
  const [init, create, ...rest] = commands(INIT, { [INIT]: `${INIT} ${options}` }).split('\n');
  return { init: `${init}\n${create}`, apply: rest.join('\n') };
}

/** Brings the cluster, if there is one, into a known and healthy state. Most scenarios begin with this. */
export async function deploy(changes: Changes = {}): Promise<void> {
  recordFailure();
  await provideOverlay();
  await apply(changes);
  await expectHealthy(changes.size);
}

/** Writes the overlay, or gives the one that exists the checkout's manifests. After a failure, it starts over. */
async function provideOverlay(): Promise<void> {
  if (existsSync(OVERLAY) && !existsSync(FAILED)) {
    rmSync(join(OVERLAY, 'upstream'), { recursive: true, force: true });
    await sh(`circlet kubernetes upgrade my-cluster --tag ${TAG}`);
  } else await sh((await startOver()).init);
}

/** Undoes earlier changes, makes these, and applies the overlay. */
export async function apply(changes: Changes = {}): Promise<void> {
  edit(changes);
  if (
    changes.components?.includes('backup') &&
    !readFileSync(NAMESPACE_FILE, 'utf8').includes('circlet-backups')
  )
    await manual('YOUR-RWX-CLASS', {
      'YOUR-RWX-CLASS': `${SHARED_CLASS}`,
      'namespace: circlet': `namespace: ${NAMESPACE}`,
    });
  await sh('kubectl apply -k my-cluster');
}

/** Makes the overlay as it is now the one that later changes start from. */
export function keepEdits(): void {
  rmSync(ORIGINAL);
}

export function edit(changes: Changes): void {
  const { size = SIZE, tag = TAG, env = {}, literals = [], components = [], patches = [] } = changes;
  if (!existsSync(ORIGINAL)) copyFileSync(KUSTOMIZATION, ORIGINAL);
  const overlay: Document = parseDocument(readFileSync(ORIGINAL, 'utf8'));
  overlay.setIn(['replicas', 0, 'count'], size);
  for (const image of [0, 1]) overlay.setIn(['images', image, 'newTag'], tag);
  const path = ['configMapGenerator', 0, 'literals'];
  const settings = [...((overlay.getIn(path) as YAMLSeq).toJSON() as string[]), ...literals];
  overlay.setIn(path, [...new Map(settings.map((each) => [each.split('=')[0], each])).values()]);
  // The last component, "https", patches the others.
  const listed = overlay.get('components') as YAMLSeq;
  listed.items.splice(-1, 0, ...components.map((name) => `upstream/kustomize/components/${name}`));
  const variables = Object.entries(env).map(([name, value]) => ({
    kind: 'StatefulSet',
    name: 'storage',
    patch: { op: 'add', path: '/spec/template/spec/containers/0/env/-', value: { name, value } },
  }));
  for (const { patch, ...target } of [...variables, ...patches])
    overlay.addIn(['patches'], { target, patch: JSON.stringify([patch]) });
  for (const [field, text] of Object.entries(changes.entries ?? {}))
    for (const entry of parse(text)) overlay.addIn([field], entry);
  writeFileSync(KUSTOMIZATION, String(overlay));
}

/** Runs the manual's check. */
export async function expectHealthy(size = SIZE): Promise<void> {
  const report = await manual('CIRCLET_OVERLAY', { 'circlet wait': 'circlet wait --for 8m' });
  expect(report).toContain(`healthy, with ${size} nodes`);
  await expect.poll(async () => (await pods('coordinator')).some((each) => each.isTerminating)).toBe(false);
  await expect
    .poll(async () => (await pods('storage')).map((each) => each.isReady && !each.isTerminating))
    .toEqual(Array.from({ length: size }, () => true));
}

/** Connects as the manual says, and runs a script once the cluster is healthy. */
export function connected(script: string, overlay = 'my-cluster'): Promise<string> {
  return manual('CIRCLET_OVERLAY', { 'my-cluster': overlay, 'circlet wait': `circlet wait >&2\n${script}` });
}

export const circlet = (args: string) => connected(`circlet ${args}`);

function recordFailure(): void {
  onTestFailed(async () => {
    writeFileSync(FAILED, '');
    const logs = 'logs -l app.kubernetes.io/component=storage --prefix --tail=15 --ignore-errors';
    for (const args of ['get pods -o wide', logs])
      process.stdout.write(`${await kubectl(args).catch(String)}\n`);
  });
}
