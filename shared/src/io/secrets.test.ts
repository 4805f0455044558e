import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { temporaryFolder } from '../../testing/temporary-folder.ts';
import { newSecrets, parseSecrets, readSecrets, SecretsError } from './secrets.ts';

const CLUSTER = `cluster ${'0a'.repeat(16)}`;
const context = (id: string, hex: string) => `context ${id} ${hex.repeat(16)}`;
const parse = (...lines: readonly string[]) => parseSecrets(lines.join('\n'), 'file');

describe('the secrets file', () => {
  // @rule 18
  it('a secrets file can hold several context keys, of which the marked one signs (rule 18)', () => {
    const { contextKeys, signWith } = parse(
      '# comment',
      CLUSTER,
      '',
      context('k2', 'bb'),
      `${context('k1', 'cc')} sign`,
    );
    expect([...contextKeys.keys()]).toEqual(['k2', 'k1']);
    expect(signWith).toBe('k1');
    expect(contextKeys.get('k1')).not.toEqual(contextKeys.get('k2'));
  });

  it('the same bytes derive different cluster and context keys', () => {
    const { clusterKey, contextKeys } = parse(CLUSTER, `${context('k1', '0a')} sign`);
    expect(contextKeys.get('k1')).not.toEqual(clusterKey);
  });

  it('a generated secrets file is valid and has random keys', () => {
    const [one, two] = [newSecrets(), newSecrets()].map((text) => parseSecrets(text, 'file'));
    expect(one?.signWith).toBe('k1');
    expect(one?.clusterKey).not.toEqual(two?.clusterKey);
  });

  it.each([
    ['without a cluster key', [`${context('k1', 'aa')} sign`], 'cluster HEX'],
    ['without a context key that signs', [CLUSTER, context('k1', 'aa')], 'exactly one'],
    [
      'with two that sign',
      [CLUSTER, `${context('k1', 'aa')} sign`, `${context('k2', 'bb')} sign`],
      'file:3: exactly one',
    ],
    ['with two cluster keys', [CLUSTER, `cluster ${'bb'.repeat(16)}`], 'file:1: line 2 has another'],
    ['in UTF-16', [Buffer.from(CLUSTER, 'utf16le').toString()], 'UTF-16'],
    ['with one id for two keys', [CLUSTER, context('k1', 'aa'), `${context('k1', 'bb')} sign`], 'file:3'],
    ['with an invalid key id', [CLUSTER, `${context('k-1', 'aa')} sign`], 'file:2'],
    ['with a key that is too short', [CLUSTER, 'context k1 abcd sign'], 'file:2'],
    ['with an unknown line', [CLUSTER, 'password secret'], 'file:2'],
  ])('a secrets file %s is refused with its location and without leaking a secret', (_, lines, expected) => {
    const error = (() => {
      try {
        return parse(...lines);
      } catch (thrown) {
        return thrown;
      }
    })();
    expect(error).toBeInstanceOf(SecretsError);
    expect(String(error)).toContain(expected);
    expect(String(error)).not.toMatch(/(?:aa|bb|0a){4}|abcd|secret$/);
  });

  it('a process starts with the last of two cluster keys, and learns which line it ignores', () => {
    const path = join(temporaryFolder(), 'secrets');
    const text = newSecrets();
    writeFileSync(path, `${CLUSTER}\n${text}`);
    expect(readSecrets(path)).toEqual({
      ...parse(text),
      ignored: [{ setting: `${path}:1`, why: expect.stringContaining('line 3') }],
    });
  });

  it('a missing secrets file is reported by name', () => {
    expect(() => readSecrets('/nowhere/secrets')).toThrow(/\/nowhere\/secrets \(ENOENT\)/);
  });
});
