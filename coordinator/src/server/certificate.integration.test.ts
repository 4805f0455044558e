import { once } from 'node:events';
import { generateKeyPairSync, X509Certificate } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { connect } from 'node:tls';
import { selfSigned } from '@circlet/shared/testing/certificate.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { expect, it, onTestFinished, vi } from 'vitest';
import { testApp } from '../../testing/app.ts';
import { Certificate } from './certificate.ts';
import { serveHttp } from './server.ts';

it('a listener serves a renewed certificate once its key has arrived too, and keeps its connections', async () => {
  const [old, renewed] = [selfSigned(temporaryFolder()), selfSigned(temporaryFolder())];
  const { app, options, log } = testApp();
  vi.useFakeTimers({ toFake: ['setInterval'] });
  const tls = new Certificate(old.certFile, old.keyFile, options.log);
  const server = await serveHttp(app, { host: '127.0.0.1', port: 0, log: options.log, tls });
  onTestFinished(async () => {
    vi.useRealTimers();
    await server.close(0);
  });
  const handshake = async () => {
    const socket = connect({ host: '127.0.0.1', port: server.port, ca: [old.cert, renewed.cert] });
    onTestFinished(() => void socket.destroy());
    await once(socket, 'secureConnect');
    return { socket, serial: socket.getPeerCertificate().serialNumber };
  };
  const open = await handshake();

  for (const cert of ['', renewed.cert]) {
    writeFileSync(old.certFile, cert);
    vi.advanceTimersByTime(4_000);
    expect((await handshake()).serial).toBe(open.serial);
  }
  writeFileSync(old.keyFile, renewed.key);
  vi.advanceTimersByTime(2_000);
  expect((await handshake()).serial).toBe(new X509Certificate(renewed.cert).serialNumber);
  expect(log.map(({ event }) => event)).toEqual([
    'certificate_unusable',
    'certificate_unusable',
    'certificate_changed',
  ]);
  open.socket.write('GET /healthz/live HTTP/1.1\r\nHost: x\r\n\r\n');
  expect(String(await once(open.socket, 'data'))).toContain('200 OK');
});

it('a key of another algorithm is refused, although TLS would accept it and fail every handshake', () => {
  const { certFile, keyFile } = selfSigned(temporaryFolder());
  writeFileSync(keyFile, generateKeyPairSync('ed25519').privateKey.export({ type: 'pkcs8', format: 'pem' }));
  expect(() => new Certificate(certFile, keyFile, () => undefined)).toThrow('not that of the certificate');
});

it('the expiry stays that of the old certificate if a listener cannot take the new one', () => {
  const [old, renewed] = [selfSigned(temporaryFolder(), 5), selfSigned(temporaryFolder(), 365)];
  const { options, log } = testApp();
  vi.useFakeTimers({ toFake: ['setInterval'] });
  onTestFinished(() => void vi.useRealTimers());
  const tls = new Certificate(old.certFile, old.keyFile, options.log);
  const served = tls.expiries;
  tls.onChange(() => {
    throw new Error('unsupported');
  });
  writeFileSync(old.certFile, renewed.cert);
  writeFileSync(old.keyFile, renewed.key);
  vi.advanceTimersByTime(2_000);
  expect(log).toMatchObject([{ event: 'certificate_unusable' }]);
  expect(tls.expiries).toEqual(served);
});
