import { givenOptions, readOptions } from '@circlet/shared/config/options.ts';
import { expect, it } from 'vitest';
import { ignoredAtStart } from './ignored-settings.ts';
import { coordinatorOptions } from './options.ts';

const WITH_ISSUER = {
  CIRCLET_OIDC_ISSUER: 'https://x',
  CIRCLET_OIDC_AUDIENCE: 'a',
  CIRCLET_ACCESS_FILE: 'f',
};

it.each([
  [{}, []],
  [{ CIRCLET_ENGINE: 'rocksdb' }, []],
  [{ CIRCLET_REPLICAS: '3', CIRCLET_URL: 'http://x' }, []],
  [{ CIRCLET_REQUEST_MAX: '5', CIRCLET_CACHE_KIB: '2048' }, ['CIRCLET_REQUEST_MAX', 'CIRCLET_CACHE_KIB']],
  [{ CIRCLET_OIDC_ISSUER: 'https://x' }, ['CIRCLET_OIDC_ISSUER']],
  [{ CIRCLET_OIDC_ISSUER: 'https://x', CIRCLET_OIDC_AUDIENCE: 'a', CIRCLET_ACCESS_FILE: 'f' }, []],
  [{ CIRCLET_OIDC_AUDIENCE: 'a', CIRCLET_ACCESS_FILE: 'f' }, ['CIRCLET_OIDC_AUDIENCE']],
  [{ ...WITH_ISSUER, CIRCLET_OIDC_JWKS: 'missing.json' }, ['CIRCLET_OIDC_JWKS']],
  [{ ...WITH_ISSUER, CIRCLET_OIDC_JWKS: import.meta.filename }, []],
  [{ ...WITH_ISSUER, CIRCLET_OIDC_JWKS: 'https://x/keys' }, []],
  [{ CIRCLET_NATS_CA_FILE: 'ca' }, ['CIRCLET_NATS_CA_FILE']],
])('a coordinator started with %j warns that it ignores %j', (env, settings) => {
  const args = ['--name', 'c', '--secrets-file', 's'];
  const options = readOptions(coordinatorOptions, args, env);
  const ignored = ignoredAtStart(options, givenOptions(coordinatorOptions, args, env), env);
  expect(ignored.map(({ setting }) => setting)).toEqual(settings);
});
