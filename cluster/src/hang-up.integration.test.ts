import { once } from 'node:events';
import { connect } from 'node:net';
import { expect, it } from 'vitest';
import { embeddedClusterForFile } from '../testing/fixtures.ts';

const cluster = await embeddedClusterForFile();

// The coordinator shares this thread, so it finds each request and the end of its connection together, without any pause.
// @rule 62
it('a write whose client hangs up right after sending it does not start', async () => {
  const url = `${cluster.url}/v1/atomic/b/k`;
  await fetch(url, { method: 'PUT', body: 'kept' });
  for (let i = 0; i < 20; i++) {
    const socket = connect(Number(new URL(url).port), '127.0.0.1');
    socket.write('GET /v1/atomic/b/k HTTP/1.1\r\nHost: localhost\r\n\r\n');
    await once(socket, 'data');
    socket.write('DELETE /v1/atomic/b/k HTTP/1.1\r\nHost: localhost\r\n\r\n');
    socket.destroy();
    await once(socket, 'close');
  }
  await fetch(`${cluster.url}/v1/atomic/b/other`, { method: 'PUT', body: 'after the deletes' });
  expect(await (await fetch(url)).text()).toBe('kept');
});
