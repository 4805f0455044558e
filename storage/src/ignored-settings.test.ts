import { sipKey } from '@circlet/shared/hash/siphash.ts';
import { natsCredentials } from '@circlet/shared/config/cluster-options.ts';
import { givenOptions, readOptions } from '@circlet/shared/config/options.ts';
import { foundTopology } from '@circlet/shared/ring/founding.ts';
import { expect, it } from 'vitest';
import { ignoredAtStart, topologyWarnings } from './ignored-settings.ts';
import { storageOptions } from './options.ts';

function read(flags: string, env = {}) {
  const args = `--name a --secrets-file s --data-dir d ${flags}`.trim().split(' ');
  return [readOptions(storageOptions, args, env), givenOptions(storageOptions, args, env)] as const;
}

function topologyOf(names: readonly string[]) {
  const members = names.map((name) => ({ name, zone: 'east', weight: 1 }));
  const disks = names.map((_, i) => `${i + 1}`.repeat(32));
  return foundTopology(sipKey(new Uint8Array(16)), { cluster: 'c', vnodes: 16, replicas: 3, members }, disks);
}

it.each([
  ['', {}, []],
  ['', { CIRCLET_CACHE_KB: '1', CIRCLET_SIBLINGS_MAX: '5' }, ['CIRCLET_CACHE_KB', 'CIRCLET_SIBLINGS_MAX']],
  ['', { CIRCLET_TOKEN: 't', CIRCLET_OIDC_ISSUER: 'https://x', CIRCLET_EMPTY: '', HOME: '/' }, []],
  ['--backup-keep 3', { CIRCLET_BACKUP_EVERY_HOURS: '1' }, ['CIRCLET_BACKUP_EVERY_HOURS', '--backup-keep']],
  ['--backup-keep 3 --backup-dir b', {}, []],
  ['--anti-entropy-seconds 0 --reap-seconds 60', {}, ['--reap-seconds']],
  ['--engine memory', { CIRCLET_BACKUP_DIR: 'b' }, ['--data-dir', 'CIRCLET_BACKUP_DIR']],
  ['--nats-ca-file ca', {}, ['--nats-ca-file']],
  ['--nats-ca-file ca --nats-nkey-file seed', {}, []],
  ['--nats-ca-file ca --nats-servers tls://nats', {}, []],
])('a storage node started with "%s" and %j warns that it ignores %j', (flags, env, settings) => {
  expect(ignoredAtStart(...read(flags, env), env).map(({ setting }) => setting)).toEqual(settings);
});

it.each([
  ['', []],
  ['--replicas 3 --vnodes 16 --zone east --weight 1', []],
  ['--replicas 5 --vnodes 64 --zone west --weight 2', ['--replicas', '--vnodes', '--weight', '--zone']],
  ['--zone west --joins-by-itself', []],
])('a member started with "%s" warns that its topology overrules %j', (flags, settings) => {
  const warnings = topologyWarnings(...read(flags), topologyOf(['a', 'b', 'c']));
  expect(warnings.map(({ fields }) => fields?.['setting'])).toEqual(settings);
});

it.each([
  [['a'], 'every write without a smaller w fails'],
  [['a', 'b'], 'each key has only 2 copies'],
])('a member of %j with three replicas warns: %s', (names, effect) => {
  expect(topologyWarnings(...read(''), topologyOf(names))).toEqual([
    { level: 'warn', event: 'too_few_members', fields: { why: expect.stringContaining(effect) } },
  ]);
});

it('a certificate for NATS without its key is refused', () => {
  const [options] = read('--nats-nkey-file seed --nats-cert-file cert');
  expect(() => natsCredentials(options)).toThrow('--nats-cert-file and --nats-key-file go together');
});
