import { Duplex } from 'node:stream';
import { expect, it } from 'vitest';
import { fromLatin1, latin1 } from '../codec/bytes.ts';
import { FrameSocket } from './nats-socket.ts';

/** A socket that reads a write's bytes only when it completes the write: at once, or at `drain` if it is slow. */
function rig(isSlow: boolean) {
  const written: string[] = [];
  const waiting: (() => void)[] = [];
  const socket = new Duplex({
    read: () => undefined,
    write: (chunk: Uint8Array, _encoding, done) => {
      const complete = () => {
        written.push(latin1(chunk));
        done();
      };
      if (isSlow) waiting.push(complete);
      else complete();
    },
  });
  const errors: Error[] = [];
  socket.on('data', () => undefined).on('error', () => undefined);
  const drain = () => {
    for (const complete of waiting) complete();
  };
  return { socket, frames: new FrameSocket(socket, (error) => errors.push(error)), written, errors, drain };
}

it('frames published in one turn are copied, and go out in one write', async () => {
  const { frames, written } = rig(false);
  const frame = fromLatin1('one');
  frames.publish('a', 'r.1', frame);
  frames.publish('b', 'r.2', frame.fill(0x78));
  await Promise.resolve();
  expect(written).toEqual(['PUB a r.1 3\r\none\r\nPUB b r.2 3\r\nxxx\r\n']);
});

it('a later frame does not overwrite one that a slow socket has yet to send', () => {
  const { frames, written, drain } = rig(true);
  for (const text of ['one', 'two', 'six']) {
    frames.publish('a', 'r', fromLatin1(text));
    frames.flush();
  }
  drain();
  expect(written).toEqual(['one', 'two', 'six'].map((text) => `PUB a r 3\r\n${text}\r\n`));
});

it('a subject with white space is refused, since it would change the meaning of the line', () => {
  expect(() => rig(false).frames.publish('a b', 'r', fromLatin1(''))).toThrow('not a NATS subject');
});

it('a receiver that throws ends the connection, not the process', async () => {
  const { socket, frames, errors } = rig(false);
  frames.divert(1, () => {
    throw new Error('a bug');
  });
  socket.push('MSG a 1 1\r\nx\r\n');
  await expect.poll(() => socket.destroyed).toBe(true);
  expect(errors).toEqual([new Error('a bug')]);
});
