import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { toHex } from '@circlet/shared/codec/bytes.ts';
import { decodeFrame, FrameBuilder } from '@circlet/shared/protocol/frame.ts';
import { wireLayout } from '@circlet/shared/protocol/message.ts';
import { anyHeader, anyKinds } from '@circlet/shared/testing/messages.ts';
import { RELEASES } from '@circlet/shared/testing/releases.ts';
import * as fc from 'fast-check';
import { logEventsIn } from '../compatibility/log-events.ts';

/**
 * Records the layouts and sample frames of the messages and fields that no earlier release has, and the log events, for the compatibility tests
 * of all later releases. Run it on the release commit, and add the commit and the file to shared/testing/releases.ts.
 */
const layouts = wireLayout()
  .split('\n')
  .filter((layout) => !RELEASES.some((release) => release.layouts.includes(layout)));
const added = new Set(layouts.map((layout) => layout.split(/[ .]/)[1]));
const kinds = Object.entries(anyKinds).filter(([kind]) => added.has(kind));
// With few samples, two fields could be equal in all of them, and a codec could swap them unnoticed.
const samples = await Promise.all(
  kinds.map(([, kind], seed) => fc.sample(fc.tuple(anyHeader, fc.oneof(kind)), { seed, numRuns: 8 })),
);
const frames = samples.flat().map(([header, message]) => {
  const builder = new FrameBuilder();
  builder.begin(header);
  builder.add(message);
  const bytes = builder.finish();
  const says = JSON.stringify(decodeFrame(bytes), (_, value: unknown) =>
    value instanceof Uint8Array ? toHex(value) : value,
  );
  return { kind: message.kind, hex: toHex(bytes), says };
});
const commit = execFileSync('git', ['rev-parse', 'HEAD'], { encoding: 'utf8' }).trim();
writeFileSync(
  join(import.meta.dirname, `../../shared/testing/releases/${commit.slice(0, 7)}.json`),
  `${JSON.stringify({ commit, layouts, frames }, undefined, 2)}\n`,
);
writeFileSync(
  join(import.meta.dirname, '../compatibility/released-log-events.json'),
  `${JSON.stringify(logEventsIn(join(import.meta.dirname, '../..')), undefined, 2)}\n`,
);
