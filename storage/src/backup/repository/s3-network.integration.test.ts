import http from 'node:http';
import https from 'node:https';
import { connect, type Socket } from 'node:net';
import { inspect } from 'node:util';
import { deadUrl, listen } from '@circlet/cluster/testing/fault-proxy.ts';
import { selfSigned } from '@circlet/shared/testing/certificate.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { expect, onTestFinished, test } from 'vitest';
import { virtualClock } from '../../../testing/s3-server.ts';
import { openRepository } from './open.ts';
import { agentOptionsOf } from './s3-network.ts';
import { openS3 } from './s3.ts';

const { certFile, keyFile, cert, key } = selfSigned(temporaryFolder());
const KEYS = { AWS_ACCESS_KEY_ID: 'key', AWS_SECRET_ACCESS_KEY: 'secret' };
const IDENTITY = { AWS_ROLE_ARN: 'role', AWS_WEB_IDENTITY_TOKEN_FILE: certFile };
const LISTING = '<R><IsTruncated>false</IsTruncated><Contents><Key>a</Key></Contents></R>';
const CREDENTIALS = `<R><AssumeRoleWithWebIdentityResult><Credentials>
  <AccessKeyId>k</AccessKeyId><SecretAccessKey>s</SecretAccessKey></Credentials></AssumeRoleWithWebIdentityResult></R>`;

/** Answers as STS and as S3. */
const answer: http.RequestListener = ({ method }, response) =>
  response.end(method === 'POST' ? CREDENTIALS : LISTING);
const list = async (env: NodeJS.ProcessEnv, idleMs = 30_000) =>
  await openS3('s3://bucket', env, { clock: virtualClock(30_000), idleMs }).list('');

async function hostOf(server: http.Server): Promise<string> {
  const sockets: Socket[] = [];
  server.on('connection', (socket) => sockets.push(socket));
  onTestFinished(() => {
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  return new URL(await listen(server)).host;
}

/** Starts a store with a private certificate, and a proxy that opens tunnels to it unless it has another `reply`. */
async function network(reply?: string) {
  const store = await hostOf(https.createServer({ cert, key }, answer));
  const tunnels: http.IncomingMessage[] = [];
  const server = http.createServer(answer).on('connect', (request, socket) => {
    tunnels.push(request);
    socket.write(reply ?? 'HTTP/1.1 200 OK\r\n\r\n');
    if (reply === undefined) socket.pipe(connect(Number(store.split(':')[1]), '127.0.0.1')).pipe(socket);
    else socket.resume();
  });
  const env = { AWS_ENDPOINT_URL: `https://${store}`, AWS_CA_BUNDLE: certFile };
  return { store, proxy: await hostOf(server), tunnels, env };
}

test.each([
  ['S3', KEYS],
  ['STS', IDENTITY],
])('a private certificate of %s is trusted only with AWS_CA_BUNDLE', async (_, credentials) => {
  const { env, store } = await network();
  expect(await list({ ...env, ...credentials })).toEqual(['a']);
  await expect(list({ ...env, ...credentials, AWS_CA_BUNDLE: '' })).rejects.toThrow(
    `the certificate of ${store} is not trusted (DEPTH_ZERO_SELF_SIGNED_CERT); check AWS_CA_BUNDLE`,
  );
});

test('an AWS_CA_BUNDLE that is missing or holds no certificate is refused', () => {
  expect(() => agentOptionsOf({ AWS_CA_BUNDLE: `${certFile}-missing` }, undefined)).toThrow(
    'unreadable (ENOENT)',
  );
  expect(() => agentOptionsOf({ AWS_CA_BUNDLE: keyFile }, undefined)).toThrow('a file of PEM certificates');
});

test.each([
  ['HTTPS_PROXY', 'http://'],
  ['https_proxy', ''],
])('requests to STS and S3 go through %s=%sUSER:PASSWORD@HOST', async (variable, scheme) => {
  const { env, store, proxy, tunnels } = await network();
  expect(await list({ ...env, ...IDENTITY, [variable]: `${scheme}me:p%40ss@${proxy}\n` })).toEqual(['a']);
  const tunnel = [store, `Basic ${btoa('me:p@ss')}`];
  expect(tunnels.map(({ url, headers }) => [url, headers['proxy-authorization']])).toEqual([tunnel, tunnel]);
});

test.each(['HTTP_PROXY', 'http_proxy'])('requests to S3 without TLS go through %s', async (variable) => {
  const { proxy } = await network();
  expect(await list({ ...KEYS, AWS_ENDPOINT_URL: await deadUrl(), [variable]: proxy })).toEqual(['a']);
});

test.each([
  'socks5://me:passw0rd@127.0.0.1:1',
  'http://me:passw0rd/b@127.0.0.1:1',
  'http://me:passw0rd%@127.0.0.1:1',
])('the unusable proxy %s is ignored, with a warning that does not quote it', async (HTTPS_PROXY) => {
  const { env } = await network();
  const warnings: unknown[] = [];
  const repository = await openRepository('s3://bucket', { ...env, ...KEYS, HTTPS_PROXY }, (each) =>
    warnings.push(each),
  );
  expect(await repository.list('')).toEqual(['a']);
  expect(warnings).toMatchObject([{ setting: 'HTTPS_PROXY' }]);
  expect(inspect(warnings)).not.toContain('passw0rd');
});

// The end of the address stands in for a parent domain, which would need DNS.
test.each([
  ['NO_PROXY', 'other, 127.0.0.1', 0],
  ['no_proxy', '*', 0],
  ['NO_PROXY', '0.0.1', 0],
  ['NO_PROXY', '27.0.0.1', 1],
  ['NO_PROXY', 'fd00::/8,127.0.0.0/8', 0],
  ['NO_PROXY', '10.0.0.0/8,127.0.0.0/33', 1],
])('with %s=%s, S3 at 127.0.0.1 is reached through %i tunnels', async (variable, hosts, count) => {
  const { env, proxy, tunnels } = await network();
  await list({ ...env, ...KEYS, HTTPS_PROXY: proxy, [variable]: hosts });
  expect(tunnels).toHaveLength(count);
});

test.each([
  ['refuses', 'HTTP/1.1 407 No\r\n\r\n', /the proxy did not connect to 127.0.0.1:\d+ \(HTTP 407\)/],
  ['never opens', '', /no answer from 127.0.0.1:\d+ .*HTTPS_PROXY and NO_PROXY/],
])(
  'a proxy that %s the tunnel to S3 is named without its password, and disconnected',
  async (_, reply, message) => {
    const { env, proxy, tunnels } = await network(reply);
    const HTTPS_PROXY = `http://me:passw0rd@${proxy}`;
    const shown = await list({ ...env, ...KEYS, HTTPS_PROXY }, reply === '' ? 100 : 30_000).catch(inspect);
    expect(shown).toMatch(message);
    expect(shown).not.toContain('passw0rd');
    await expect.poll(() => tunnels.every(({ socket }) => socket.readableEnded)).toBe(true);
  },
);
