import { expect, it } from 'vitest';
import { type ListeningApp, listeningApp, sent } from '../../testing/listening.ts';

async function statusOf({ server }: ListeningApp, line: string, host: string, more = ''): Promise<number> {
  const raw = await sent(server, `${line} HTTP/1.1\r\nHost: ${host}\r\n${more}\r\n`);
  return (await raw.nextResponse()).status;
}

const ADDRESSES = [
  '[0:0:0:0:0:0:0:1]:8080',
  '[::ffff:127.0.0.1]',
  '[::1]:',
  '127.000.000.001:80',
  'localhost:',
];
const NAMES = ['127.1:80', 'a.1:80', 'a:99999', 'caf%C3%A9.test', "a!$&'()*+,;=~b", '[v1.a:b]', ':80', ''];
const INVALID = ['outbound|80||circlet', 'a b', 'localhost/x', 'evil.test@localhost', 'a:b', '[:::]', '%zz'];

it.each([...ADDRESSES, ...NAMES])('a put with the valid Host "%s" is served', async (host) => {
  expect(await statusOf(await listeningApp(), 'PUT /v1/kv/b/k', host)).toBe(204);
});

it.each(INVALID)('the invalid Host "%s" gets 400, except for a probe', async (host) => {
  const running = await listeningApp();
  expect(await statusOf(running, 'GET /healthz/live', host)).toBe(200);
  expect(await statusOf(running, 'PUT /v1/kv/b/k', host)).toBe(400);
});

it('without credentials, the Host that was sent decides, and not the URL that it becomes', async () => {
  const running = await listeningApp({}, { allowedHosts: ['invalid'] });
  for (const host of ADDRESSES) expect(await statusOf(running, 'GET /v1/cluster', host)).toBe(200);
  for (const host of [...NAMES, 'localhos%74', 'outbound|80||circlet']) {
    expect(await statusOf(running, 'GET /v1/cluster', host)).toBe(403);
    expect(await statusOf(running, 'GET /healthz/live', host)).toBe(200);
  }
});

it('an Origin is compared with the Host that was sent', async () => {
  const running = await listeningApp();
  const lockFrom = (origin: string) =>
    statusOf(running, 'POST /v1/locks/b/k', 'a.1:80', `Origin: http://${origin}\r\n`);
  expect(await lockFrom('invalid')).toBe(403);
  expect(await lockFrom('a.1:80')).not.toBe(403);
});
