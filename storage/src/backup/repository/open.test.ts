import { expect, it } from 'vitest';
import { sourceEnvironment } from './open.ts';

it('a source with variables of its own inherits the proxy, but no key or endpoint of the node’s location', () => {
  const own = { AWS_ACCESS_KEY_ID: 'own', AWS_ENDPOINT_URL: 'own', HTTPS_PROXY: 'proxy' };
  expect(sourceEnvironment(own)).toEqual(own);
  expect(sourceEnvironment({ RESTORE_AWS_ACCESS_KEY_ID: 'source', ...own })).toEqual({
    AWS_ACCESS_KEY_ID: 'source',
    HTTPS_PROXY: 'proxy',
  });
});
