import { execFileSync } from 'node:child_process';
import { hash } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test, vi } from 'vitest';
import { callCli } from '../../testing/in-process.ts';
import { filesIn, newOverlay, overlayPath, savedObjects, savedSecrets } from '../../testing/overlay.ts';
import { choicesFrom } from './choices.ts';

const init = (directory: string, flags: string, env: Readonly<Record<string, string>> = {}) =>
  callCli(['kubernetes', 'init', directory, ...flags.split(' ').filter(Boolean)], { env });

const BACKUP = 's3://backups/shop/2026-12-17T060000Z';
const DRILL = `--registry none --namespace drill --restore ${BACKUP}`;
const KEYS = { AWS_ACCESS_KEY_ID: 'reader', AWS_SECRET_ACCESS_KEY: 'secret-of-the-reader' };

test('kubernetes init keeps every secret private and out of git, and lets git add the rest', async () => {
  const directory = await newOverlay('--ingress nginx --host kv.example.org');
  const files = filesIn(directory);
  const secrets = Object.keys(files).filter((path) => /^secrets\/(?!\.|ca\.crt$)/.test(path));
  expect(secrets).toContain('secrets/saved.json');
  for (const path of ['secrets', ...secrets]) expect(statSync(join(directory, path)).mode & 0o077).toBe(0);
  const git = (...args: string[]) => execFileSync('git', args, { cwd: directory, encoding: 'utf8' });
  git('init', '-q');
  const added = git('ls-files', '--others', '--exclude-standard').trim().split('\n');
  expect(new Set(added)).toEqual(new Set(Object.keys(files).filter((path) => !secrets.includes(path))));
  for (const path of added)
    expect(files[path]).not.toMatch(/PRIVATE KEY|circlet_[\w-]{43}\b|\bSU[A-Z0-9]{56}/);
});

test('kubernetes init grants its token every right, and prints commands without the token', async () => {
  const directory = overlayPath();
  const { stdout, stderr } = await init(directory, '--registry none --namespace shop --zones 2 --size 4');
  const { token = '', 'access.json': access = '' } = savedSecrets(directory);
  expect(filesIn(directory)['secrets/token']).toBe(token);
  expect(JSON.parse(access).tokens).toEqual([
    {
      name: 'admin',
      sha256: hash('sha256', token, 'hex'),
      grants: [{ buckets: ['*'], may: ['read', 'write', 'list', 'admin'] }],
    },
  ]);
  expect(stdout.toString().split('\n')).toEqual([
    `kubectl create -f '${directory}/namespace.yaml' -f '${directory}/secrets/saved.json'`,
    `kubectl apply -k '${directory}'`,
    `export CIRCLET_OVERLAY='${directory}'`,
    'circlet wait',
    '',
  ]);
  expect(stderr).toContain('HAS NO BACKUPS');
  expect(stdout.toString() + stderr).not.toContain(token);
});

test('kubernetes init changes nothing in a directory that has an overlay', async () => {
  const directory = await newOverlay();
  const before = filesIn(directory);
  const { code, stderr } = await init(directory, '--registry none');
  expect(code).toBe(1);
  expect(stderr).toContain('already has kustomization.yaml');
  expect(filesIn(directory)).toEqual(before);
});

test('kubernetes init removes what it has written when a later file exists', async () => {
  const directory = overlayPath();
  mkdirSync(directory);
  writeFileSync(join(directory, 'certificates.yaml'), 'mine');
  const { code, stderr } = await init(directory, '--registry none --cert-manager');
  expect(code).toBe(1);
  expect(stderr).toMatch(/nothing was written.*certificates\.yaml/);
  expect(readdirSync(directory)).toEqual(['certificates.yaml']);
  expect(filesIn(directory)).toEqual({ 'certificates.yaml': 'mine' });
});

test.each([
  [DRILL, 'circlet-restore-s3'],
  ['--registry none --backup s3://backups/shop', 'circlet-backup-s3'],
])("kubernetes init %s puts the caller's keys only into a Secret", async (flags, name) => {
  const directory = overlayPath();
  const { stdout, stderr } = await init(directory, flags, { ...KEYS, AWS_REGION: 'eu-west-1' });
  expect(stdout.toString() + stderr + JSON.stringify(filesIn(directory))).not.toContain(
    KEYS.AWS_SECRET_ACCESS_KEY,
  );
  expect(stderr).not.toContain('HAS NO BACKUPS');
  expect(savedObjects(directory).find(({ metadata }) => metadata.name === name)?.data).toMatchObject({
    AWS_SECRET_ACCESS_KEY: btoa(KEYS.AWS_SECRET_ACCESS_KEY),
  });
});

test('kubernetes init --backup refuses keys that will expire', async () => {
  const env = { ...KEYS, AWS_SESSION_TOKEN: 'for-an-hour' };
  const { code, stderr } = await init(overlayPath(), '--registry none --backup s3://backups/shop', env);
  expect([code, stderr]).toEqual([2, expect.stringContaining('AWS_SESSION_TOKEN expires')]);
});

test.each([
  [{ AWS_SECRET_ACCESS_KEY: '' }, 'set both AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY'],
  [{ AWS_ENDPOINT_URL_S3: 'localhost:9000' }, 'AWS_ENDPOINT_URL_S3 must be an http'],
  [{ AWS_CA_BUNDLE: 'missing.crt' }, 'read missing.crt'],
])('kubernetes init --restore with %o writes nothing, and says "%s"', async (env, message) => {
  const directory = overlayPath();
  const { code, stderr } = await init(directory, DRILL, { ...KEYS, ...env });
  expect(code !== 0).toBe(true);
  expect(stderr).toContain(message);
  expect(existsSync(directory)).toBe(false);
});

test.each([
  [`--restore ${BACKUP}`, '--restore needs --namespace'],
  ['--namespace drill --restore s3://backups/shop', '--restore needs a cluster backup'],
  ['--namespace drill --restore ./backups/2026-12-17T060000Z', '/backups/TIME on a backup volume'],
  [`--namespace drill --restore ${BACKUP} --backup none`, 'makes no backups'],
  ['--registry none --backup /backups', 'volume:CLASS or none'],
  ['--registry none --backup s3://key:secret@backups', '--backup needs s3://BUCKET/PREFIX'],
  ['', '--registry is missing'],
  ['--registry https://registry.example.org', 'without https://'],
  ['--registry registry.example.org/circlet:1.0', 'invalid for --registry'],
  ['--registry none --tag 1.0+x', 'invalid for --tag'],
  ['--registry none --size 5', 'multiple of the 3 zones (--zones), such as 6'],
  ['--registry none --size 2 --zones 1', 'from 3 to 255'],
  ['--registry none --zones 0', 'invalid for --zones'],
  ['--registry none --namespace Shop', 'invalid for --namespace'],
  ['--registry none --namespace kube-system', 'give it its own'],
  ['--registry none --ingress haproxy', 'none, traefik, nginx or gateway'],
  ['--registry none --ingress traefik', '--host is missing'],
  ['--registry none --ingress traefik --host kv.example.org:443', 'without a port'],
  ['--registry none --ingress traefik --host 127.0.0.1', 'invalid for --host'],
  ['--registry none --host kv.example.org', '--host needs --ingress'],
  ['--registry none --gateway a/b/c', '--gateway needs --ingress gateway'],
  ['--registry none --ingress gateway --host kv.example.org --gateway public', 'NAMESPACE/NAME/LISTENER'],
])('"kubernetes init DIR %s" writes nothing, and says "%s"', async (flags, message) => {
  const directory = overlayPath();
  const { code, stderr } = await init(directory, flags);
  expect(code).toBe(2);
  expect(stderr).toContain(message);
  expect(existsSync(directory)).toBe(false);
});

test('kubernetes init asks for images, size, backups and ingress, and asks again after a bad reply', async () => {
  using stderr = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  const replies = ['localhost:5000/', '5', '', 'volume:nfs', ' traefik ', 'kv.example.org'];
  const ask = vi.fn<(prompt: string) => Promise<string>>(() => Promise.resolve(replies.shift()!));
  expect(await choicesFrom({ tag: '1.0.0', zones: '4', namespace: 'circlet' }, ask)).toMatchObject({
    imagePrefix: 'localhost:5000/',
    size: 8,
    backups: { kind: 'volume', storageClass: 'nfs' },
    ingress: { kind: 'traefik', host: 'kv.example.org' },
  });
  expect(ask).toHaveBeenCalledTimes(6);
  expect(stderr.mock.calls).toEqual([[expect.stringContaining('"5" is invalid')]]);
});
