import { createPrivateKey, X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { connect, createServer } from 'node:tls';
import { expect, onTestFinished, test, vi } from 'vitest';
import { BUN, boringSslHandshake } from '../../testing/boringssl.ts';
import { newCluster, newOverlay, savedSecrets } from '../../testing/overlay.ts';
import { issue, newKey } from './authority.ts';
import { ingressCertificate } from './certificates.ts';
import type { Files } from './files.ts';
import { SecretsFolder } from './secrets-folder.ts';

const INGRESS = '--namespace shop --ingress traefik --host kv.example.org';

/** Connects on loopback to a server with one Secret, as `host` and with another. Returns "ok" or the error's code. */
async function handshake(files: Files, secret: string, host: string, clientSecret?: string) {
  const read = (name: string) => files[name];
  const pair = (name: string) => ({ cert: read(`${name}.crt`), key: read(`${name}.key`) });
  const ca = read('ca.crt');
  const server = createServer(
    { ...pair(secret), ca, requestCert: true, rejectUnauthorized: false },
    (socket) =>
      socket.end(socket.authorized || clientSecret === undefined ? 'ok' : String(socket.authorizationError)),
  );
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const client = connect({
    host: '127.0.0.1',
    port: (server.address() as AddressInfo).port,
    ca,
    ...(host === '127.0.0.1' ? {} : { servername: host }),
    ...(clientSecret === undefined ? {} : pair(clientSecret)),
  });
  try {
    return String((await once(client, 'data'))[0]);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code;
  } finally {
    client.destroy();
    server.close();
  }
}

const authorityIn = (files: Files) => ({ certificate: files['ca.crt']!, key: files['ca.key']! });

function daysAgo(days: number) {
  vi.useFakeTimers({ toFake: ['Date'], now: Date.now() - days * 86_400_000 });
  onTestFinished(() => void vi.useRealTimers());
}

test("an overlay's certificates verify for the names and roles that the cluster uses, and for no others", async () => {
  const cluster = await newCluster(INGRESS);
  for (const host of [
    'circlet',
    'circlet-admin',
    'circlet.shop.svc',
    'circlet.shop',
    'localhost',
    '127.0.0.1',
  ])
    expect(await handshake(cluster.secrets, 'circlet-https', host), host).toBe('ok');
  for (const host of ['nats-0.nats', 'nats-1.nats', 'nats-2.nats'])
    for (const client of ['circlet-nats-client-tls', 'circlet-nats-tls'])
      expect(await handshake(cluster.secrets, 'circlet-nats-tls', host, client), host).toBe('ok');
  expect(await handshake(cluster.secrets, 'circlet-tls', 'kv.example.org')).toBe('ok');

  expect(await handshake(cluster.secrets, 'circlet-https', 'nats-0.nats')).toBe(
    'ERR_TLS_CERT_ALTNAME_INVALID',
  );
  expect(await handshake(cluster.secrets, 'circlet-nats-tls', 'nats-0.nats', 'circlet-tls')).toBe(
    'INVALID_PURPOSE',
  );
});

test
  .runIf(BUN)
  .each(['--trial', '--ingress gateway --host kv.example.org --gateway infra/main/https', INGRESS])(
  'BoringSSL accepts the certificate of an overlay from init %s',
  async (flags) => {
    expect(await boringSslHandshake(await newOverlay(flags))).toBe('ok');
  },
);

test('kubernetes renew makes expired certificates verify again, and changes no other file', async () => {
  daysAgo(731);
  const cluster = await newCluster(INGRESS);
  vi.useRealTimers();
  const before = cluster.secrets;
  const handshakes = () =>
    Promise.all([
      handshake(cluster.secrets, 'circlet-https', 'circlet.shop.svc'),
      handshake(cluster.secrets, 'circlet-nats-tls', 'nats-0.nats', 'circlet-nats-client-tls'),
      handshake(cluster.secrets, 'circlet-tls', 'kv.example.org'),
    ]);
  expect(await handshakes()).toEqual(Array(3).fill('CERT_HAS_EXPIRED'));
  expect(await cluster.run('renew')).toMatchObject({ code: 0 });
  expect(await handshakes()).toEqual(['ok', 'ok', 'ok']);
  const changed = Object.entries(cluster.secrets).filter(([path, text]) => before[path] !== text);
  expect(changed.map(([path]) => path)).toEqual(Array(4).fill(expect.stringMatching(/^circlet.*\.crt$/)));
});

test("kubernetes renew --host moves the Ingress's certificate to another name", async () => {
  const cluster = await newCluster(INGRESS);
  await cluster.run('renew', '--host', 'store.example.org');
  expect(await handshake(cluster.secrets, 'circlet-tls', 'store.example.org')).toBe('ok');
});

test('kubernetes renew keeps a certificate of another CA, and changes nothing if a key does not match', async () => {
  const [cluster, other] = [await newCluster(INGRESS), savedSecrets(await newOverlay(INGRESS))];
  const copy = (name: string) => cluster.put({ [name]: other[name]! });
  copy('circlet-tls.crt');
  const before = cluster.secrets;
  expect(await cluster.run('renew')).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('do not match'),
  });
  expect(cluster.secrets).toEqual(before);
  copy('circlet-tls.key');
  expect(await cluster.run('renew')).toMatchObject({
    code: 0,
    stderr: expect.stringContaining('another CA'),
  });
  expect(cluster.secrets['circlet-tls.crt']).toBe(before['circlet-tls.crt']);
  copy('ca.crt');
  copy('ca.key');
  expect(await cluster.run('renew')).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('did not issue'),
  });
});

test("kubernetes renew --ingress-cert takes only a certificate for the overlay's host with its key, and says what else it got", async () => {
  const cluster = await newCluster(INGRESS);
  const seller = new SecretsFolder(await newOverlay(INGRESS));
  const authority = authorityIn(savedSecrets(seller.directory));
  const key = newKey();
  const wildcard = await issue(authority, ingressCertificate('*.example.org'), key);
  const locked = createPrivateKey(key).export({
    type: 'pkcs8',
    format: 'pem',
    cipher: 'aes-128-cbc',
    passphrase: 'secret',
  });
  const give = (certificate: string, itsKey: string) => {
    seller.put({ 'c.pem': certificate, 'k.pem': itsKey });
    return cluster.run(
      'renew',
      '--ingress-cert',
      seller.path('c.pem'),
      '--ingress-key',
      seller.path('k.pem'),
    );
  };
  const before = cluster.secrets;
  for (const [certificate, itsKey, why] of [
    [
      await issue(authority, ingressCertificate('shop.test'), key),
      key,
      /c.pem is for shop.test, .* is kv.example.org/,
    ],
    [key, wildcard, /c.pem: it holds a private key, not a certificate/],
    [wildcard.slice(0, 200), key, /c.pem: its certificate is damaged/],
    [wildcard, '', /k.pem is not .* no private key in PEM format/],
    [wildcard, locked, /k.pem is not .* needs a passphrase/],
  ] as const)
    expect(await give(certificate, itsKey)).toMatchObject({ code: 1, stderr: expect.stringMatching(why) });
  expect(cluster.secrets).toEqual(before);
  expect(await give(wildcard, key)).toMatchObject({ code: 0 });
  expect(cluster.secrets['circlet-tls.crt']).toBe(wildcard);
});

test('a renewed certificate does not outlast its CA, and an expired CA renews none', async () => {
  daysAgo(20 * 365 - 10);
  const cluster = await newCluster();
  vi.useRealTimers();
  await cluster.run('renew');
  const endOf = (name: string) => new X509Certificate(cluster.secrets[name]!).validTo;
  expect(endOf('circlet-https.crt')).toBe(endOf('ca.crt'));
  daysAgo(-11);
  expect(await cluster.run('renew')).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('ca.crt expired'),
  });
});

test("without the CA's key, kubernetes renew points to rotate ca, which replaces every certificate", async () => {
  const cluster = await newCluster();
  const run = (...args: string[]) => cluster.run('rotate', ...args);
  cluster.objects = cluster.objects.filter(({ metadata }) => metadata.name !== 'circlet-ca');
  expect(await cluster.run('renew')).toMatchObject({
    code: 1,
    stderr: expect.stringMatching(/rotate '.*' ca/),
  });
  await run('ca');
  await run('--applied', '1');
  expect(await cluster.run('renew')).toMatchObject({ code: 0 });
  expect(await handshake(cluster.secrets, 'circlet-https', 'circlet')).toBe('ok');
});

test('kubernetes renew leaves the certificates of cert-manager to it', async () => {
  expect(await (await newCluster('--cert-manager')).run('renew')).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('cert-manager renews'),
  });
});

test('clients refuse a certificate for another site from the CA of an overlay without an Ingress', async () => {
  const own = savedSecrets(await newOverlay());
  const key = newKey();
  const files = {
    ...own,
    'other.key': key,
    'other.crt': await issue(authorityIn(own), ingressCertificate('example.org'), key),
  };
  expect(await handshake(files, 'other', 'example.org')).not.toBe('ok');
  expect(await handshake(files, 'circlet-https', '127.0.0.1')).toBe('ok');
});

test("credentials warns while the Ingress's certificate has missed a renewal, unless another CA issued it", async () => {
  daysAgo(30);
  const [cluster, seller] = [await newCluster(INGRESS), savedSecrets(await newOverlay(INGRESS))];
  vi.useRealTimers();
  const name = 'circlet-tls.crt';
  const warnings = async () => (await cluster.run('credentials')).stderr;
  const earlier = cluster.secrets[name]!;
  await cluster.run('renew');
  expect(await warnings()).not.toContain('has missed');
  cluster.put({ [name]: earlier });
  expect(await warnings()).toContain('has missed the last renewal');
  cluster.put({ [name]: seller[name]! });
  expect(await warnings()).not.toContain('has missed');
});
