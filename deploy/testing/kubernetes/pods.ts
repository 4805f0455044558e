import { must } from '@circlet/shared/assert.ts';
import { expect, onTestFinished } from 'vitest';
import type { ApiObject } from './cluster/objects.ts';
import { kubectl, sh } from './shell.ts';

export interface Pod {
  readonly name: string;
  readonly uid: string;
  readonly node: string | undefined;
  readonly image: string;
  readonly isRunning: boolean;
  readonly isReady: boolean;
  readonly isTerminating: boolean;
  readonly restarts: number;
}

export async function pods(component?: string): Promise<readonly Pod[]> {
  const selector = component === undefined ? '' : `-l app.kubernetes.io/component=${component}`;
  const { items } = JSON.parse(await kubectl(`get pods -o json ${selector}`)) as { items: ApiObject[] };
  return items.map(({ metadata, spec, status }) => {
    const containers: { ready: boolean; restartCount: number; state: object }[] =
      status.containerStatuses ?? [];
    const all = (holds: (container: (typeof containers)[number]) => boolean) =>
      containers.length > 0 && containers.every(holds);
    return {
      name: metadata.name,
      uid: metadata.uid,
      node: spec.nodeName,
      image: spec.containers[0].image,
      isRunning: all(({ state }) => 'running' in state),
      isReady: all(({ ready }) => ready),
      isTerminating: metadata.deletionTimestamp !== undefined,
      restarts: containers.reduce((sum, { restartCount }) => sum + restartCount, 0),
    };
  });
}

export async function pod(name: string): Promise<Pod> {
  return must(
    (await pods()).find((each) => each.name === name),
    `the pod ${name} exists`,
  );
}

/** Returns the entries of one event in a pod's log. */
export async function logged(name: string, event: string): Promise<readonly Record<string, unknown>[]> {
  const lines = (await kubectl(`logs ${name}`)).split('\n');
  return lines.filter((line) => line.includes(`"msg":"${event}"`)).map((line) => JSON.parse(line));
}

/** Waits until a terminating pod's log says that it waits for this reason. */
export async function expectWaiting(name: string, reason: RegExp): Promise<void> {
  await expect.poll(async () => (await logged(name, 'waiting_to_stop')).at(-1)?.['reason']).toMatch(reason);
}

/** Waits until a pod has a successor, in much less than its grace period. */
export async function expectReplaced({ name, uid }: Pod, timeout = 25_000): Promise<void> {
  await expect.poll(async () => (await pod(name)).uid, { timeout }).not.toBe(uid);
}

/** Keeps a storage pod Pending until the returned function is called. `selector` limits the machines to cordon. */
export async function keepDown(name: string, selector = ''): Promise<() => Promise<string>> {
  const nodes = await sh(
    `kubectl get nodes -o name -l '${selector}' --field-selector spec.unschedulable=false | xargs`,
  );
  await sh(`kubectl cordon ${nodes}`);
  const release = () => sh(`kubectl uncordon ${nodes}`);
  onTestFinished(async () => void (await release()));
  await kubectl(`delete pod ${name}`);
  return release;
}
