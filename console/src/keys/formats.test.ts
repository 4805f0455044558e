import { describe, expect, it } from 'vitest';
import { fileNameOf, imageUrlOf, indentJson } from './formats.ts';

describe('the formats of a value', () => {
  it('JSON is indented as JSON.stringify does it, whatever its strings contain', () => {
    const value = { 'a"{': ['x, y: [', '\\', {}, [], { b: null }], c: -1.5e-7 };
    expect(indentJson(JSON.stringify(value))).toBe(JSON.stringify(value, undefined, 2));
  });

  it('deeply nested JSON grows only linearly when it is indented', () => {
    expect(indentJson('['.repeat(5_000) + ']'.repeat(5_000)).length).toBeLessThan(600_000);
  });

  it('only a well-formed image type gives a URL', () => {
    expect(imageUrlOf(Uint8Array.of(255), 'IMAGE/PNG; a=b')).toBe('data:image/png;base64,/w==');
    expect(imageUrlOf(Uint8Array.of(255), 'text/html')).toBeUndefined();
    expect(imageUrlOf(Uint8Array.of(255), 'image/png,<script>')).toBeUndefined();
  });
});

it.each([
  ['users/alice', 'application/vnd.user+json', 'users_alice.json'],
  ['logo.PNG', 'image/png', 'logo.PNG'],
  ['page.html', 'text/html', 'page.html.bin'],
  ['../\u202Egpj.exe', 'constructor', 'gpj.exe.bin'],
  ['///', 'text/plain; charset=utf-8', 'value.txt'],
])('the key %j of the type %j is downloaded as %j', (key, contentType, name) => {
  expect(fileNameOf(key, contentType)).toBe(name);
});
