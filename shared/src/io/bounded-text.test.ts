import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { temporaryFolder } from '../../testing/temporary-folder.ts';
import { fileText, streamText } from './bounded-text.ts';

const MIB = 2 ** 20;
const folder = temporaryFolder();

it('a file is read up to its limit, also if a character spans two reads, and refused beyond it', () => {
  const path = join(folder, 'text');
  const text = `a${'€'.repeat((MIB - 1) / 3)}`;
  writeFileSync(path, text);
  expect(fileText(path, MIB)).toBe(text);
  writeFileSync(path, `${text}a`);
  expect(() => fileText(path, MIB)).toThrow('it is larger than 1 MiB');
});

it('a device without an end is refused', () => {
  expect(() => fileText('/dev/zero')).toThrow('it is larger than 4 MiB');
});

it('a stream is read up to its limit, and no further', async () => {
  const half = Buffer.alloc(MIB / 2, 'a');
  expect(await streamText([half, half], MIB)).toHaveLength(MIB);
  const chunks = Array.from({ length: 10 }, () => half).values();
  await expect(streamText(chunks, MIB)).rejects.toThrow('it is larger than 1 MiB');
  expect(chunks.toArray()).toHaveLength(7);
});
