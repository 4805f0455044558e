import { spawn } from 'node:child_process';
import { hash, randomBytes } from 'node:crypto';
import { FrameSocket, socketOf } from '@circlet/shared/io/nats-socket.ts';
import { must } from '@circlet/shared/assert.ts';
import { PAYLOAD_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import { connect } from '@nats-io/transport-node';
import { expect, it, onTestFinished, vi } from 'vitest';
import { findNatsServer, NATS_SERVER_MISSING } from '../src/nats-server.ts';

const FRAMES = [
  Buffer.alloc(0),
  Buffer.from('\r\nMSG a 1 1\r\nx\r\nPING\r\n'),
  ...[1, 1_023, 1_024, 65_536, 300_000, PAYLOAD_BYTES_MAX, 2].map((bytes) => randomBytes(bytes)),
];
const digestOf = (frame: Uint8Array) => hash('sha256', frame);

async function startNats(): Promise<string> {
  const server = spawn(must(findNatsServer(), NATS_SERVER_MISSING), ['-a', '127.0.0.1', '-p', '-1']);
  onTestFinished(() => void server.kill());
  let log = '';
  server.stderr.on('data', (chunk) => (log += chunk));
  return await vi.waitUntil(() => /client connections on (\S+)\s/.exec(log)?.[1], 30_000);
}

it('frames that bypass the NATS client are sent and received exactly as the client would', async () => {
  const servers = await startNats();
  const [plain, bypassed] = await Promise.all([connect({ servers }), connect({ servers })]);
  onTestFinished(async () => void (await Promise.all([plain.close(), bypassed.close()])));
  const frames = new FrameSocket(must(socketOf(bypassed), 'it is open'), (error) =>
    expect.fail(error.message),
  );
  const seenByClient: { subject: string; reply: string | undefined; digest: string }[] = [];
  const seenByBypass: string[] = [];
  plain.subscribe('a.*', {
    callback: (_, { subject, reply, data }) =>
      void seenByClient.push({ subject, reply, digest: digestOf(data) }),
  });
  frames.divert(bypassed.subscribe('a.*').getID(), (frame) => void seenByBypass.push(digestOf(frame)));
  await Promise.all([plain.flush(), bypassed.flush()]);

  FRAMES.forEach((frame, n) => plain.publish(`a.${n}`, frame, { reply: `r.${n}` }));
  await plain.flush();
  FRAMES.forEach((frame, n) => frames.publish(`a.${n}`, `r.${n}`, frame));
  frames.flush();
  await bypassed.flush();
  await plain.flush();

  const sent = FRAMES.map((frame, n) => ({ subject: `a.${n}`, reply: `r.${n}`, digest: digestOf(frame) }));
  expect(seenByClient).toEqual([...sent, ...sent]);
  expect(seenByBypass).toEqual(seenByClient.map(({ digest }) => digest));
});
