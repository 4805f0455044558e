import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { selfSigned } from '@circlet/shared/testing/certificate.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { expect, it, onTestFinished, vi } from 'vitest';
import { testApp } from '../../testing/app.ts';
import { Certificate } from './certificate.ts';
import { serveHttp } from './server.ts';

it('a listener reports a client that distrusts its certificate, and no port scanner or probe', async () => {
  const { certFile, keyFile, cert } = selfSigned(temporaryFolder());
  const { app, options } = testApp();
  const tls = new Certificate(certFile, keyFile, options.log);
  const onRejected = vi.fn<(address: string | undefined) => void>();
  const server = await serveHttp(app, { host: '127.0.0.1', port: 0, log: options.log, tls, onRejected });
  onTestFinished(async () => {
    tls.close();
    await server.close(0);
  });
  const at = { host: '127.0.0.1', port: server.port };
  const untilClosed = (socket: Socket) =>
    new Promise((resolve) => socket.resume().on('error', resolve).on('close', resolve));

  await untilClosed(connect(at).end());
  await untilClosed(connect(at).end('GET / HTTP/1.0\r\n\r\n'));
  await untilClosed(connectTls({ ...at, maxVersion: 'TLSv1.2', ciphers: 'ECDHE-ECDSA-AES128-SHA' }));
  const probe = connectTls({ ...at, ca: cert }, () => probe.end());
  await untilClosed(probe);
  await expect.poll(() => server.connections()).toBe(0);
  expect(onRejected).not.toHaveBeenCalled();

  await once(connectTls(at), 'error');
  await expect.poll(() => onRejected.mock.calls).toEqual([['127.0.0.1']]);
});
