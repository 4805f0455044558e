import { OptionError, readOptions } from '@circlet/shared/config/options.ts';
import { expect, it } from 'vitest';
import { adminAddress, checkLoopback, coordinatorOptions } from './options.ts';

const read = (env: Readonly<Record<string, string>>) =>
  readOptions(coordinatorOptions, ['--name', 'c', '--secrets-file', 'f'], env).adminListen;

it('the admin listener is off by default', () => {
  expect(adminAddress(read({}))).toBeUndefined();
  expect(adminAddress(read({ CIRCLET_ADMIN_LISTEN: '' }))).toBeUndefined();
});

it.each([
  ['127.0.0.1:8180', { host: '127.0.0.1', port: 8180 }],
  ['localhost:0', { host: 'localhost', port: 0 }],
  ['[::1]:9000', { host: '::1', port: 9000 }],
])('CIRCLET_ADMIN_LISTEN=%s is an address', (text, address) => {
  expect(adminAddress(read({ CIRCLET_ADMIN_LISTEN: text }))).toEqual(address);
});

it.each(['8180', ':8180', '127.0.0.1', 'http://127.0.0.1:8180', '127.0.0.1:x', '127.0.0.1:70000'])(
  'CIRCLET_ADMIN_LISTEN=%j is refused',
  (text) => {
    expect(() => adminAddress(read({ CIRCLET_ADMIN_LISTEN: text }))).toThrow(OptionError);
  },
);

it.each(['0.0.0.0', '::', '10.0.0.1', 'example.org'])('%s is not loopback', (host) => {
  expect(() => checkLoopback('admin-listen', host)).toThrow('--admin-listen: without credentials');
});

it('--cors-origins is a list of origins, and empty by default', () => {
  const { fallback, parse } = coordinatorOptions.corsOrigins;
  expect(fallback).toEqual([]);
  expect(parse('https://a.example.org, http://localhost:5173')).toEqual([
    'https://a.example.org',
    'http://localhost:5173',
  ]);
});

it.each([
  '*',
  'null',
  'example.org',
  'https://example.org/',
  'https://*.example.org',
  'https://example.org:443',
])('--cors-origins refuses %s, which no browser sends as an allowed origin', (origin) => {
  expect(() => coordinatorOptions.corsOrigins.parse(origin)).toThrow('expected origins such as');
});

it('--oidc-jwks takes a file or HTTPS, and plain HTTP only on loopback', () => {
  const { parse } = coordinatorOptions.oidcJwks;
  const taken = ['/keys/jwks.json', 'https://example.org/keys', 'http://127.0.0.1:8000/keys'];
  expect(taken.map(parse)).toEqual(taken);
  expect(() => parse('http://127.example.org/keys')).toThrow(OptionError);
});

it('--jaeger-url loses its trailing slash', () => {
  expect(coordinatorOptions.jaegerUrl.parse('https://example.org/jaeger/')).toBe(
    'https://example.org/jaeger',
  );
});

it.each(['javascript:alert(1)', 'example.org', 'https://ann:secret@example.org', 'https://example.org/?a'])(
  '--jaeger-url %s is refused',
  (given) => {
    expect(() => coordinatorOptions.jaegerUrl.parse(given)).toThrow(OptionError);
  },
);
