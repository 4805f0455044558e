import { expect, it } from 'vitest';
import { allowedHosts, isAllowedHost, metricsHostCheck } from './allowed-hosts.ts';

const ALLOWED = allowedHosts.parse('Circlet.test, my_upstream');

it.each([
  'localhost',
  'LOCALHOST.:80',
  'app.localhost',
  '127.0.0.1:8080',
  '[::1]:8080',
  'circlet.TEST:80',
  'my_upstream',
])('the Host %s is served', (host) => expect(isAllowedHost(host, ALLOWED)).toBe(true));

it.each([
  '',
  'other.example',
  'localhost.other.example',
  'notlocalhost',
  '127.0.0.1.other.example',
  'a.circlet.test',
])('the Host "%s" is refused', (host) => expect(isAllowedHost(host, ALLOWED)).toBe(false));

it.each(['http://a.test', 'a.test:80', '*.test'])('%s is refused as an allowed host', (name) => {
  expect(() => allowedHosts.parse(name)).toThrow('expected host names');
});

it('the metrics port checks the Host only on loopback', () => {
  const refusalOn = (metricsHost: string) =>
    metricsHostCheck({ metricsHost, allowedHosts: [] })('other.example');
  expect(refusalOn('127.0.0.1')).toContain('--allowed-hosts');
  expect(refusalOn('0.0.0.0')).toBeUndefined();
});
