import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { expect, test, vi } from 'vitest';
import { callCli } from '../../../testing/in-process.ts';
import { filesIn, newOverlay } from '../../../testing/overlay.ts';
import { SecretsFolder } from '../secrets-folder.ts';
import { obstacles } from './rollout.ts';

const ago = (seconds: number) => new Date(Date.now() - seconds * 1000).toISOString();
const secret = (name: string, data: Record<string, string>, age = 600) => ({
  metadata: { name, creationTimestamp: ago(9_000), managedFields: [{ time: ago(age) }] },
  data: Object.fromEntries(Object.entries(data).map(([key, text]) => [key, btoa(text)])),
});
const pod = (secretName: string, age = 0, status = 'True') => ({
  metadata: { name: 'p', creationTimestamp: ago(age) },
  spec: { volumes: [{ secret: { secretName } }] },
  status: { conditions: [{ type: 'Ready', status }] },
});

/** An overlay, and a kubectl that prints what `show` was given. */
async function setUp() {
  const [directory, PATH] = [await newOverlay(), temporaryFolder()];
  writeFileSync(join(PATH, 'kubectl'), '#!/bin/sh\nexec /bin/cat "$PATH/$2.$4"\n', { mode: 0o755 });
  return {
    directory,
    read: (name: string) => new SecretsFolder(directory).read(name),
    rotate: async (line: string) => {
      const { stdout, stderr } = await callCli(['kubernetes', 'rotate', directory, ...line.split(' ')], {
        env: { PATH },
      });
      return stderr + String(stdout);
    },
    show: (secrets: object[], pods: object[], namespace = 'circlet') => {
      for (const [kind, items] of Object.entries({ secrets, pods }))
        writeFileSync(join(PATH, `${namespace}.${kind}`), JSON.stringify({ items }));
    },
    reasons: (...changed: string[]) => {
      vi.stubEnv('PATH', PATH);
      const found = obstacles(new SecretsFolder(directory), changed, false);
      vi.unstubAllEnvs();
      return found.map(({ reason }) => reason).join();
    },
  };
}

test('a rotation advances only after its step is applied, and ends by naming the Secrets that it left behind', async () => {
  const { directory, rotate, read, show, reasons } = await setUp();
  const keys = (suffix: string) =>
    secret(`circlet-nats-keys-${suffix}`, { 'keys.conf': read('nats-keys.conf') });
  const [old, foreign] = [keys('b'.repeat(10)), keys('production')];
  const first = await rotate('nkeys');
  const files = filesIn(directory);
  expect(await rotate('nkeys')).toBe(first);
  expect(await rotate('ca')).toContain('nkeys is at step 1');
  expect(await rotate('--applied 2')).toContain('only at step 1');
  expect(await rotate('--continue')).toContain('kubectl cannot list');
  show([old], [pod(old.metadata.name)]);
  expect(await rotate('--continue')).toContain('step 1 is not applied');
  expect(filesIn(directory)).toEqual(files);

  const both = keys('c'.repeat(10));
  show([old, both], [pod(old.metadata.name), pod(both.metadata.name, 0, 'False')]);
  expect(reasons('nats-keys.conf')).toMatch(/not been replaced.*not Ready/);
  show([old, both], [pod(both.metadata.name)]);
  expect(await rotate('--continue')).toContain('Step 2 of 3');
  for (let i = 0; i < 2; i++) expect(await rotate('--applied 2')).toContain('Step 3 of 3');
  const last = keys('d'.repeat(10));
  show([old, both, last, foreign], [pod(last.metadata.name)]);
  expect(await rotate('--continue')).toContain(`delete secret ${old.metadata.name} ${both.metadata.name}\n`);
  expect(await rotate('--continue')).toContain('No rotation');
});

test('a rotation of the nkeys keeps those in use, although an earlier one was lost halfway', async () => {
  const { directory, rotate, read } = await setUp();
  await rotate('nkeys');
  await rotate('--applied 1');
  const inUse = /NEXT_STORAGE_NKEY: (.*)/.exec(read('nats-keys.conf'))?.[1];
  rmSync(join(directory, 'secrets/rotation.json'));
  await rotate('nkeys');
  expect(read('nats-keys.conf').match(/.*STORAGE_NKEY.*/g)).toEqual([
    `STORAGE_NKEY: ${inUse}`,
    expect.stringMatching(/^NEXT_/),
  ]);
});

test("a rotation of the operator's token waits for the coordinators' reload, and then for a running backup", async () => {
  const { rotate, read, show, reasons } = await setUp();
  const old = read('token');
  await rotate('token admin');
  const access = { 'access.json': read('access.json') };
  show([secret('circlet-access', access, 10)], [pod('circlet-access', 900)]);
  expect(reasons('access.json')).toContain('to reload');
  expect(read('token')).toBe(old);
  show([secret('circlet-access', access)], [pod('circlet-access', 900)]);
  await rotate('--continue');
  expect(read('token')).not.toBe(old);
  const job = pod('circlet-operator', 900);
  const operator = secret('circlet-operator', { token: read('token') });
  show(
    [operator],
    [{ ...job, metadata: { ...job.metadata, labels: { 'app.kubernetes.io/component': 'backup' } } }],
  );
  expect(reasons('token')).toContain('has not finished its backup');
  show([operator], [{ ...job, status: { phase: 'Succeeded' } }]);
  expect(await rotate('--continue')).toContain('Step 3');
});

test('a new CA signs nothing until the applications have restarted with it, and renew works at every step', async () => {
  const { directory, rotate, read, show, reasons } = await setUp();
  await callCli(['kubernetes', 'grant', directory, 'shop', '--namespace', 'web', '--bucket', 'carts']);
  const shop = () => secret('shop-circlet', JSON.parse(read('applications/shop.json')).stringData);
  const renew = async () => (await callCli(['kubernetes', 'renew', directory])).code;
  show([shop()], [], 'web');
  expect(await rotate('ca')).toMatch(/keytool.*applications\/shop.json/s);
  expect(await renew()).toBe(0);
  show(
    ['https', 'nats-tls', 'nats-client-tls'].map((name) =>
      secret(`circlet-${name}`, { 'ca.crt': read('ca.crt') }),
    ),
    [],
  );
  expect(await rotate('--continue')).toContain('web/shop-circlet does not have');
  const spec = { containers: [{ envFrom: [{ secretRef: { name: 'shop-circlet' } }] }] };
  show([shop()], [{ ...pod('', 900), spec }], 'web');
  expect(reasons('applications/shop.json')).toContain('web/p needs a restart');
  show([shop()], [{ ...pod(''), spec }], 'web');
  expect(await rotate('--continue')).toContain('Step 2');
  expect(await renew()).toBe(0);
});
