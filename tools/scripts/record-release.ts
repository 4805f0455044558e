import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { toHex } from '@circlet/shared/codec/bytes.ts';
import { decodeFrame, FrameBuilder } from '@circlet/shared/protocol/frame.ts';
import { wireLayout } from '@circlet/shared/protocol/message.ts';
import { anyHeader, anyKinds } from '@circlet/shared/testing/messages.ts';
import * as fc from 'fast-check';

/**
 * Records the wire layouts and sample frames for the next release's compatibility tests. Run it on the
 * release commit.
 */
const frames = Object.values(anyKinds).flatMap((kind, seed) =>
  fc.sample(fc.tuple(anyHeader, fc.oneof(kind)), { seed, numRuns: 2 }).map(([header, message]) => {
    const builder = new FrameBuilder();
    builder.begin(header);
    builder.add(message);
    const bytes = builder.finish();
    const says = JSON.stringify(decodeFrame(bytes), (_, value: unknown) =>
      value instanceof Uint8Array ? toHex(value) : value,
    );
    return { kind: message.kind, hex: toHex(bytes), says };
  }),
);
const commit = execFileSync('git', ['rev-parse', 'HEAD'], { encoding: 'utf8' }).trim();
writeFileSync(
  join(import.meta.dirname, '../../shared/src/protocol/previous-release.json'),
  `${JSON.stringify({ commit, layouts: wireLayout().split('\n'), frames }, undefined, 2)}\n`,
);
