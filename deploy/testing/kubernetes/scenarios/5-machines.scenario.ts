import { must } from '@circlet/shared/assert.ts';
import { expect, it, onTestFinished } from 'vitest';
import { parse } from 'yaml';
import { backupVolume, EXAMPLE, namesIn } from '../backups.ts';
import { countKeys, expectNoFailureDuring, failuresDuring, fill, nodeOfLoad } from '../load.ts';
import { apply, circlet, connected, deploy, edit, expectHealthy } from '../overlay.ts';
import { expectWaiting, logged, pod, pods } from '../pods.ts';
import { CLUSTER_SH, IS_OWN_CLUSTER } from '../settings.ts';
import { commands, kubectl, manual, sh } from '../shell.ts';

/** Returns two storage pods whose machines do not run the load. */
async function victims() {
  const spared = await nodeOfLoad();
  const [first, second] = (await pods('storage')).filter(({ node }) => node !== spared);
  const needed = 'two storage pods run on other machines than the load';
  return [must(first, needed), must(second, needed)] as const;
}

it('draining two machines at once fails no request', async () => {
  await deploy();
  const drained = await victims();
  for (const { node = '' } of drained)
    onTestFinished(async () => void (await sh(`kubectl uncordon ${node}`)));
  await expectNoFailureDuring(async () => {
    await Promise.all(drained.map(({ node = '' }) => manual('kubectl drain', { NODE: node })));
    await expectHealthy();
  });
  for (const { name, node } of drained) expect((await pod(name)).node).not.toBe(node);
});

/** Switches a machine off until the scenario ends. */
async function cutPower(NODE: string): Promise<void> {
  await sh(`${CLUSTER_SH} stop-node ${NODE}`);
  onTestFinished(async () => {
    await sh(
      `${CLUSTER_SH} start-node ${NODE}; kubectl wait --for=condition=Ready --timeout=2m node/${NODE}`,
    );
    await manual('uncordon', { NODE });
  });
}

it('a power cut loses no write, and no other pod stops until the lost one is back', async ({ skip }) => {
  skip(!IS_OWN_CLUSTER, "only the harness's own machines can be switched off");
  await deploy();
  const [lost, other] = await victims();
  const NODE = must(lost.node, 'the pod has a machine');
  // Until Kubernetes notices, the Service may send requests to a coordinator on that machine.
  await failuresDuring(async () => {
    await cutPower(NODE);
    await expect
      .poll(async () => (await logged(other.name, 'member_changed')).at(-1))
      .toMatchObject({ member: lost.name, status: 'down' });
    await kubectl(`delete pod ${other.name} --wait=false`);
    await expectWaiting(other.name, new RegExp(`^${lost.name} is down$`));
    await sh(`kubectl wait --for=condition=Ready=Unknown --timeout=2m node/${NODE}`);
  });
  await expectNoFailureDuring(async () => {
    await manual('NoExecute', { NODE });
    await expect.poll(async () => (await pod(other.name)).uid).not.toBe(other.uid);
    await expectHealthy();
  });
});

it('a restore works while a machine with a storage pod is dead', async ({ skip }) => {
  skip(!IS_OWN_CLUSTER, "only the harness's own machines can be switched off");
  const changes = { ...backupVolume(), components: ['backup', 'restore'] };
  await deploy(changes);
  const [lost] = await victims();
  const listing = await connected(`circlet put users ada Lovelace --replace >&2
    circlet backup --all --require-complete
    circlet put users ada Byron --replace >&2`);
  const time = must(namesIn(listing).at(-1), 'a backup is listed');
  const NODE = must(lost.node, 'the pod has a machine');
  await cutPower(NODE);
  await sh(`kubectl wait --for=condition=Ready=Unknown --timeout=2m node/${NODE}`);

  edit({ ...changes, literals: parse(commands('RESTORE_BACKUP', { [EXAMPLE]: time }, 'backup')).literals });
  await manual('out-of-service', { NODE }, 'backup');
  await manual('delete statefulset', { 'delete pvc': 'delete pvc --timeout=2m' }, 'backup');
  await expectHealthy();
  expect(await circlet('get users ada')).toBe('Lovelace');
  expect((await pods()).filter(({ node }) => node === NODE)).toEqual([]);
});

/** Connects as the manual says, but to a cluster that need not be healthy. */
function whileDegraded(script: string): Promise<string> {
  const untilForwarded = `timeout 30 bash -c 'until : >/dev/tcp/127.0.0.1/8180; do sleep 0.2; done' 2>/dev/null`;
  return manual('port-forward', {
    '8180 &': '8180 >&2 &',
    'circlet wait --members 6': `${untilForwarded}\n${script}`,
  });
}

/** Compares the values on all disks with the keys that a client can list. */
async function copiesPerKey(): Promise<number> {
  const { nodes } = JSON.parse(await whileDegraded('circlet status -o json'));
  const copies = (nodes as { liveKeys?: number }[]).reduce((sum, { liveKeys = 0 }) => sum + liveKeys, 0);
  return copies / (await countKeys());
}

// @rule 45
it('a machine that dies for good is removed without a spare, and a scale-down frees one for its pod', async ({
  skip,
}) => {
  skip(!IS_OWN_CLUSTER, "only the harness's own machines can be switched off");
  // Every machine has a storage pod, so the dead one's volume is out of reach, as a local disk would be.
  await deploy({ size: 6 });
  await fill();
  const spared = await nodeOfLoad();
  const lost = must(
    (await pods('storage')).slice(1, -1).find(({ node }) => node !== spared),
    'a pod in the middle runs on another machine than the load',
  );
  const NODE = must(lost.node, 'the pod has a machine');
  // Until Kubernetes notices, the Service may send requests to a coordinator on that machine.
  await failuresDuring(async () => {
    await cutPower(NODE);
    await sh(`kubectl wait --for=condition=Ready=Unknown --timeout=2m node/${NODE}`);
  });
  await expectNoFailureDuring(async () => {
    const { digest } = JSON.parse(await whileDegraded(`circlet cluster plan remove ${lost.name} -o json`));
    await whileDegraded(commands('plan remove', { 'storage-1': lost.name, DIGEST: digest }));
    expect(await whileDegraded('circlet wait --members 5 --for 1m')).toContain('healthy, with 5 nodes');
  });
  await expect.poll(copiesPerKey, { timeout: 60_000 }).toBe(3);

  await expectNoFailureDuring(async () => {
    await manual('NoExecute', { NODE });
    await expect.poll(() => pod(lost.name)).toMatchObject({ node: undefined });
    await manual('delete pvc', { 'storage-2': lost.name });
    await apply({ size: 5 });
    await expectHealthy(5);
  });
});
