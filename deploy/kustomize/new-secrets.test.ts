import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { writeSecrets } from './new-secrets.ts';

it('k8s:secrets adds no secret to a directory that already has one of them', () => {
  const directory = mkdtempSync(join(tmpdir(), 'circlet-secrets-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  writeFileSync(join(directory, 'nats-keys.conf'), 'earlier');
  expect(() => writeSecrets(directory)).toThrow(/nats-keys\.conf.*No secret was written/);
  expect(readdirSync(directory)).toEqual(['nats-keys.conf']);
  expect(readFileSync(join(directory, 'nats-keys.conf'), 'utf8')).toBe('earlier');
});
