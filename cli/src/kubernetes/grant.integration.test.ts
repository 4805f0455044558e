import { hash } from 'node:crypto';
import { mkdirSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { callCli } from '../../testing/in-process.ts';
import { filesIn, newOverlay } from '../../testing/overlay.ts';
import { SecretsFolder } from './secrets-folder.ts';

const run = (directory: string, line: string) =>
  callCli(['kubernetes', ...line.split(' ').toSpliced(1, 0, directory)]);

test('kubernetes grant writes a private Secret, credentials lists its token, and revoke leaves no trace of it', async () => {
  const directory = await newOverlay('--namespace kv');
  const before = filesIn(directory);
  const granted = await run(directory, 'grant shop --namespace web --bucket carts --expires 90d');
  const file = 'secrets/applications/shop.json';
  expect(String(granted.stdout)).toContain(`kubectl apply -f '${join(directory, file)}'`);
  const { metadata, stringData } = JSON.parse(filesIn(directory)[file] ?? '');
  expect(metadata).toEqual({ name: 'shop-circlet', namespace: 'web' });
  expect(stringData).toMatchObject({
    CIRCLET_URL: 'https://circlet.kv.svc',
    'ca.crt': before['secrets/ca.crt'],
  });
  expect(filesIn(directory)['secrets/access.json']).toContain(hash('sha256', stringData.CIRCLET_TOKEN));
  for (const each of [file, 'secrets/access.json'])
    expect(statSync(join(directory, each)).mode & 0o777).toBe(0o600);
  expect(String((await run(directory, 'credentials')).stdout)).toMatch(
    /shop +\d{4}-\S+ +web +read,write on carts\ncertificate +ca.crt/,
  );

  expect(await run(directory, 'rotate token shop')).toMatchObject({
    stderr: expect.stringContaining('give --expires'),
  });
  expect(await run(directory, 'rotate token shop --expires never')).toMatchObject({ code: 0 });
  expect(String((await run(directory, 'revoke shop')).stdout)).toContain(
    'kubectl -n web delete secret shop-circlet',
  );
  expect(filesIn(directory)).toEqual(before);
});

test('a mistaken grant, revoke or rotate names its cause and changes no file', async () => {
  const directory = await newOverlay('--cert-manager');
  const before = filesIn(directory);
  for (const [line, cause] of Object.entries({
    'grant shop': "required option '--bucket",
    'grant admin --bucket carts': 'already has a token',
    'grant ../shop --bucket carts': 'no name for Kubernetes',
    'grant shop --bucket=': 'Give a bucket',
    'grant shop --bucket carts --expires 90': 'such as 90d',
    'revoke shop': 'It has: admin',
    'revoke admin': 'backup job',
    'rotate token': 'give a name',
    'rotate ca': 'cert-manager',
    rotate: 'say what',
  })) {
    const { code, stderr } = await run(directory, line);
    expect(code !== 0).toBe(true);
    expect(stderr).toContain(cause);
  }
  expect(filesIn(directory)).toEqual(before);
});

test('kubernetes grant says which buckets a token covers, and what a clone of the overlay lacks', async () => {
  const directory = await newOverlay();
  expect((await run(directory, 'grant shop --bucket *')).stderr).toContain(
    'shop has the rights read,write on *.',
  );
  rmSync(join(directory, 'secrets'), { recursive: true });
  expect((await run(directory, 'grant blog --bucket posts')).stderr).toContain('a clone needs your copy');
});

test('the next command completes a change of secrets that stopped halfway', async () => {
  const folder = new SecretsFolder(await newOverlay());
  mkdirSync(folder.path('b'));
  expect(() => folder.change({ a: '1', b: '2' })).toThrow(folder.path('b'));
  rmSync(folder.path('b'), { recursive: true });
  expect(new SecretsFolder(folder.directory).read('b')).toBe('2');
});

test('a command does not overwrite the secrets that another has changed meanwhile', async () => {
  const folder = new SecretsFolder(await newOverlay());
  const text = folder.read('access.json');
  await run(folder.directory, 'grant shop --bucket carts');
  expect(() => folder.change({ 'access.json': text })).toThrow('another command');
});
