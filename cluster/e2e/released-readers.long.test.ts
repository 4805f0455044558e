import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type Frame, FrameBuilder } from '@circlet/shared/protocol/frame.ts';
import { type Message, MESSAGE_SCHEMAS } from '@circlet/shared/protocol/message.ts';
import { anyHeader, anyKinds, withoutTail } from '@circlet/shared/testing/messages.ts';
import { RELEASES } from '@circlet/shared/testing/releases.ts';
import * as fc from 'fast-check';
import { expect, it, onTestFinished } from 'vitest';
import { hasHistory, previousReleaseIn } from '../testing/earlier-release.ts';

const anyWithTail = fc.oneof(
  ...MESSAGE_SCHEMAS.filter(({ tail }) => tail.length > 0).map(({ kind }) => anyKinds[kind]),
);

it.for(RELEASES)('no tail keeps release $commit from reading a message', async ({ commit }, { skip }) => {
  skip(!hasHistory(commit));
  const folder = mkdtempSync(join(tmpdir(), 'circlet-reader-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const source = join(previousReleaseIn(folder, commit), 'shared/src/protocol/frame.ts');
  const released = (await import(source)) as { decodeFrame(bytes: Uint8Array): Frame };
  await fc.assert(
    fc.property(anyHeader, anyWithTail, (header, message) => {
      const read = (sent: Message) => {
        const builder = new FrameBuilder();
        builder.begin(header);
        builder.add(sent);
        return released.decodeFrame(builder.finish()).messages;
      };
      const bare = read(withoutTail(message));
      expect(read(message).filter(({ kind }) => kind === bare[0]?.kind)).toMatchObject(bare);
    }),
    { numRuns: 500 },
  );
});
