import { must } from '@circlet/shared/assert.ts';
import { expect, it, onTestFinished } from 'vitest';
import { backupVolume, namesIn, restoring } from '../backups.ts';
import { countKeys, expectNoFailureDuring, failuresDuring, fill, nodeOfLoad } from '../load.ts';
import { circlet, connected, deploy, edit, expectHealthy, startOver } from '../overlay.ts';
import { expectWaiting, logged, type Pod, pod, pods } from '../pods.ts';
import { CLUSTER_SH, IS_OWN_CLUSTER } from '../settings.ts';
import { kubectl, manual, sh } from '../shell.ts';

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

/** Runs the manual's command for a dead machine, and returns what it says. */
async function replace(name: string, flags = ''): Promise<string> {
  const said = await manual('kubernetes replace', { 'storage-1': `${name} 2>&1 ${flags}` });
  process.stdout.write(`${said}\n`);
  return said;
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
    expect(await replace(lost.name, '--yes')).not.toContain('Delete the claim');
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
    circlet backup --all
    circlet put users ada Byron --replace >&2`);
  const time = must(namesIn(listing).at(-1), 'a backup is listed');
  const NODE = must(lost.node, 'the pod has a machine');
  await cutPower(NODE);
  await sh(`kubectl wait --for=condition=Ready=Unknown --timeout=2m node/${NODE}`);

  edit({ ...changes, literals: restoring(time) });
  await manual('out-of-service', { NODE }, 'backup');
  await manual('delete statefulset', { 'delete pvc': 'delete pvc --timeout=2m' }, 'backup');
  await expectHealthy();
  expect(await circlet('get users ada')).toBe('Lovelace');
  expect((await pods()).filter(({ node }) => node === NODE)).toEqual([]);
});

/** Compares the values on all disks with the keys that a client can list. */
async function copiesPerKey(): Promise<number> {
  const { nodes } = JSON.parse(await circlet('status -o json'));
  const copies = (nodes as { liveKeys?: number }[]).reduce((sum, { liveKeys = 0 }) => sum + liveKeys, 0);
  return copies / (await countKeys());
}

/** Until Kubernetes notices, the Service may send requests to a coordinator on the machine, so some may fail. */
async function killMachineOf({ node }: Pod): Promise<void> {
  await failuresDuring(async () => {
    await cutPower(must(node, 'the pod has a machine'));
    await sh(`kubectl wait --for=condition=Ready=Unknown --timeout=2m node/${node}`);
  });
}

async function expectRollout(size: number): Promise<void> {
  const before = (await pods('storage')).map(({ uid }) => uid);
  await kubectl('rollout restart statefulset/storage');
  await expectHealthy(size);
  expect((await pods('storage')).filter(({ uid }) => before.includes(uid))).toEqual([]);
}

const claims = async () => (await kubectl('get pvc -o jsonpath={.items[*].metadata.uid}')).split(' ');

// @rule 45
it('"replace --shrink" does without a dead machine, however often it is interrupted, and a rollout follows', {
  timeout: 1_800_000,
}, async ({ skip }) => {
  skip(!IS_OWN_CLUSTER, "only the harness's own machines can be switched off");
  // Every machine has a storage pod.
  await deploy({ size: 6 });
  await fill();
  const spared = await nodeOfLoad();
  const lost = must(
    (await pods('storage')).slice(1, -1).find(({ node }) => node !== spared),
    'a pod in the middle runs on another machine than the load',
  );
  await killMachineOf(lost);
  await expectNoFailureDuring(async () => {
    // Each run has time for one step.
    await expect
      .poll(() => replace(lost.name, '--shrink --yes --for 50ms || [ $? = 6 ]'), { timeout: 480_000 })
      .toContain('Nothing is left to do');
    expect(await replace(lost.name, '--shrink')).not.toContain('The plan');
    await sh('kubectl apply -k my-cluster');
    await expectHealthy(5);

    await kubectl('scale statefulset/storage --replicas 6');
    await kubectl('delete pod storage-0 --wait=false');
    await expectWaiting('storage-0', /^storage-5 has no machine$/);
    await sh('kubectl apply -k my-cluster');
    await expectRollout(5);
  });
  await expect.poll(copiesPerKey, { timeout: 60_000 }).toBe(3);
});

it('"replace" refills one of three pods with local disks once it has a machine, and a rollout follows', {
  timeout: 1_800_000,
}, async ({ skip }) => {
  skip(!IS_OWN_CLUSTER, "only the harness's own machines can be switched off");
  // The class of a StatefulSet's volumes cannot change.
  await startOver();
  const patch = { op: 'add', path: '/spec/volumeClaimTemplates/0/spec/storageClassName', value: 'local' };
  await deploy({ patches: [{ kind: 'StatefulSet', name: 'storage', patch }] });
  await fill();
  const [lost, healthy] = await victims();
  const used = (await pods('storage')).map(({ node }) => node).join(',');
  const spares = `-l 'kubernetes.io/hostname notin (${used})'`;
  await sh(`kubectl cordon ${spares}`);
  onTestFinished(async () => void (await sh(`kubectl uncordon ${spares}`)));
  const before = await claims();
  await killMachineOf(lost);
  await expectNoFailureDuring(async () => {
    expect(await replace(healthy.name, '--yes')).toContain(`${lost.name} is down`);
    await expect(replace(lost.name)).rejects.toThrow(/Delete the claim.*Give --yes/s);
    await expect(replace(lost.name, '--shrink --yes')).rejects.toThrow('Run this without --shrink');
    expect(await claims()).toEqual(before);

    await expect
      .poll(() => replace(lost.name, '--yes --for 30s || [ $? = 6 ]'))
      .toContain(`no machine can take ${lost.name}`);
    await sh(`kubectl uncordon ${spares}`);
    expect(await replace(lost.name)).toContain('is up and has its data');
    expect((await claims()).filter((uid) => before.includes(uid))).toHaveLength(2);
    await expectRollout(3);
  });
  await expect.poll(copiesPerKey, { timeout: 60_000 }).toBe(3);
  await startOver();
});
