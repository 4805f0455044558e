import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { spawn } from 'node:child_process';
import { connect } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { expect, it } from 'vitest';
import { expectNoFailureDuring } from '../load.ts';
import { deploy } from '../overlay.ts';
import { pods } from '../pods.ts';
import { NAMESPACE } from '../settings.ts';
import { kubectl, manual } from '../shell.ts';

const secret = async (name: string, key: string) =>
  atob(await kubectl(`get secret ${name} -o 'jsonpath={.data.${key.replace('.', String.raw`\.`)}}'`));

/** Returns the serial number of the certificate that a NATS server or a coordinator presents. */
async function servedBy(pod: string): Promise<string> {
  const isNats = pod.startsWith('nats');
  const [ca, cert, key] = await Promise.all(
    ['ca.crt', 'tls.crt', 'tls.key'].map((each) => secret('circlet-nats-client-tls', each)),
  );
  const forward = spawn('kubectl', ['-n', NAMESPACE, 'port-forward', pod, isNats ? ':4222' : ':8080']);
  const signal = AbortSignal.timeout(10_000);
  try {
    const [line] = await once(forward.stdout, 'data', { signal });
    const socket = connect({ port: Number(/:(\d+) ->/.exec(String(line))?.[1]), host: '127.0.0.1', signal });
    socket.on('error', () => socket.destroy());
    // NATS greets before the handshake.
    await once(socket, isNats ? 'data' : 'connect', { signal });
    const secured = connectTls({
      socket,
      servername: isNats ? `${pod}.nats` : 'circlet',
      ca,
      cert,
      key,
    });
    await once(secured, 'secureConnect', { signal });
    const { serialNumber } = secured.getPeerCertificate();
    secured.destroy();
    return serialNumber;
  } finally {
    forward.kill();
  }
}

it('coordinators and NATS serve renewed certificates without a restart', async () => {
  await deploy();
  await kubectl('rollout status statefulset/nats');
  // The autoscaler adds the second coordinator some seconds after an installation.
  await expect.poll(async () => (await pods('coordinator')).filter(({ isReady }) => isReady).length).toBe(2);
  const before = await pods();
  const serialFor = async (pod: string) =>
    new X509Certificate(
      await secret(pod.startsWith('nats') ? 'circlet-nats-tls' : 'circlet-https', 'tls.crt'),
    ).serialNumber;
  const servers = before.map(({ name }) => name).filter((name) => /^(nats|coordinator)-/.test(name));
  const earlier = await Promise.all(servers.map(serialFor));
  await expectNoFailureDuring(async () => {
    await manual('kubernetes renew my-cluster');
    for (const name of servers) {
      expect(earlier).not.toContain(await serialFor(name));
      await expect.poll(() => servedBy(name), { interval: 3000 }).toBe(await serialFor(name));
    }
  });
  expect(await pods()).toEqual(before);
});
