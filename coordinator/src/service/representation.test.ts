import { crc32 } from 'node:zlib';
import { contextOf, delta } from '@circlet/shared/causality/context.ts';
import { emptyState, type KeyState, merge, type Sibling } from '@circlet/shared/causality/key-state.ts';
import { fullKey } from '@circlet/shared/ring/key.ts';
import { describe, expect, it } from 'vitest';
import { encodeBody } from '../core/request/body.ts';
import type { ReadResult } from '../core/client.ts';
import { CONTEXT_KEYS } from '../../testing/app.ts';
import { ContextTokens } from './context-token.ts';
import { CLUSTER_KEY } from '../../testing/memory-port.ts';
import { CorruptValueError, represent } from './representation.ts';

const KEY = fullKey(Buffer.from('b'), Buffer.from('k'));
const tokens = new ContextTokens({ clusterId: 'test', contextKeys: CONTEXT_KEYS, signWith: 'k1' });
const presenter = { tokens, etagKey: CLUSTER_KEY };
const show = (read: ReadResult, bytesMax = 1_000_000) => represent(presenter, KEY, read, bytesMax);

const writeId = (i: number) => `${i}`.padStart(16, '0');

function sibling(i: number, { bytes = 10, deleted = false, actor = 'node-1.AAAAAAAAAAA.1' } = {}): Sibling {
  const body = deleted
    ? new Uint8Array(0)
    : encodeBody({ contentType: 'a/b', meta: [], value: new Uint8Array(bytes).fill(i) });
  return {
    writeId: writeId(i),
    dots: [{ actor, counter: i + 1 }],
    deleted,
    writtenAtMs: i,
    check: crc32(body),
    body,
  };
}

function readOf(siblings: readonly Sibling[]): ReadResult {
  const context = { history: { actors: [], ranges: [] }, writes: [] };
  const state = siblings.reduce<KeyState>(
    (sum, each) => merge(sum, delta(context, each), new Set()).state,
    emptyState,
  );
  return { state, context: contextOf(state, new Set()), atMs: 0 };
}

/** Returns the state after a client writes one value with the given token. */
function afterResolving(read: ReadResult, token: string | undefined): KeyState {
  const context = tokens.accept(KEY, token ?? '');
  const resolution = sibling(5_000, { actor: 'node-9.CCCCCCCCCCC.1' });
  return merge(read.state, delta(context, resolution), new Set()).state;
}

const many = (n: number, options: Parameters<typeof sibling>[1] = {}) =>
  Array.from({ length: n }, (_, i) => sibling(i, options));

describe('representations', () => {
  // @rule 17
  it('a representation is 404, 200 or 300 depending on the live siblings', () => {
    expect(show(readOf([]))).toMatchObject({ status: 404, token: undefined, parts: [] });
    expect(show(readOf([sibling(1)]))).toMatchObject({ status: 200, omitted: 0 });
    expect(show(readOf(many(2)))).toMatchObject({ status: 300, omitted: 0 });
    expect(show(readOf([sibling(1, { deleted: true })]))).toMatchObject({ status: 404 });
    expect(show(readOf([sibling(1), sibling(2, { deleted: true })]))).toMatchObject({ status: 300 });
    expect(show(readOf([sibling(1, { deleted: true }), sibling(2, { deleted: true })]))).toMatchObject({
      status: 404,
    });
  });

  // @rule 17
  it('the ETag depends on the set of siblings and not on their order', () => {
    const tags = [many(1), many(2), many(3), [sibling(0), sibling(2)]].map(
      (siblings) => show(readOf(siblings)).etag,
    );
    expect(new Set(tags).size).toBe(4);
    expect(show(readOf(many(3).toReversed())).etag).toBe(tags[2]);
  });

  it("a put with the representation's context resolves all siblings", () => {
    const read = readOf(many(3));
    const { token } = show(read);
    expect(afterResolving(read, token).siblings.map((each) => each.writeId)).toEqual([writeId(5_000)]);
  });
});

describe('omitted siblings', () => {
  it.each<[string, readonly Sibling[], number]>([
    ['values that are too large together', many(10, { bytes: 1_000 }), 5_000],
    ['one value that is too large alone', many(3, { bytes: 10_000 }), 5_000],
    ['more siblings than a context token can cover', many(1_000), 1_000_000],
  ])('with %s, some siblings are omitted, and the context does not replace them', (_, siblings, bytesMax) => {
    const read = readOf(siblings);
    const { status, parts, omitted, token } = show(read, bytesMax);
    expect(status).toBe(300);
    expect(parts.length).toBeGreaterThanOrEqual(1);
    expect(omitted).toBe(siblings.length - parts.length);
    expect(omitted).toBeGreaterThan(0);
    expect(token?.length).toBeLessThan(13_000);
    const after = afterResolving(read, token);
    expect(after.siblings).toHaveLength(omitted + 1);
  });

  it('a client that keeps resolving the returned siblings eventually resolves them all', () => {
    let read = readOf(many(1_000));
    let rounds = 0;
    while (read.state.siblings.length > 1) {
      const context = tokens.accept(KEY, show(read).token ?? '');
      const resolution = sibling(5_000 + rounds, { actor: 'node-9.CCCCCCCCCCC.1' });
      const { state } = merge(read.state, delta(context, resolution), new Set());
      read = { state, context: contextOf(state, new Set()), atMs: 0 };
      expect(++rounds).toBeLessThan(10);
    }
  });

  it('live values are returned before deletes, so a key with a value is never a 404', () => {
    const siblings = [...many(5, { deleted: true }), sibling(7, { bytes: 3_000 })];
    const { status, parts } = show(readOf(siblings), 3_500);
    expect(status).toBe(300);
    expect(parts.some((part) => !part.deleted)).toBe(true);
  });

  it('a history too large for a header is truncated to the dots of the returned siblings', () => {
    const actors = Array.from({ length: 1_000 }, (_, i) => `node-1.AAAAAAAAAAA.z${`${i}`.padStart(4, '0')}`);
    const read = readOf([sibling(1), sibling(2)]);
    const history = {
      actors: [...read.state.history.actors, ...actors],
      ranges: [...read.state.history.ranges, ...actors.map(() => [1, 1])],
    };
    const state = { ...read.state, history };
    const large: ReadResult = { state, context: contextOf(state, new Set()), atMs: 0 };
    const { parts, omitted, token } = show(large);
    expect({ shown: parts.length, omitted }).toEqual({ shown: 2, omitted: 0 });
    expect(tokens.accept(KEY, token ?? '').history.actors).toEqual(['node-1.AAAAAAAAAAA.1']);
    expect(afterResolving(large, token).siblings.map((each) => each.writeId)).toEqual([writeId(5_000)]);
    const one = show({ ...large, state: { ...state, siblings: state.siblings.slice(0, 1) } });
    expect(one).toMatchObject({ status: 200, omitted: 0 });
    expect(one.token).toBeDefined();
  });
});

describe('corrupt values', () => {
  it.each([0, 3, -1])('a value with a corrupt byte at %i is not returned', (at) => {
    const good = sibling(1, { bytes: 100 });
    const body = good.body.slice();
    const index = at < 0 ? body.length + at : at;
    body[index] = (body[index] ?? 0) ^ 1;
    expect(() => show(readOf([{ ...good, body }]))).toThrow(CorruptValueError);
    expect(() => show(readOf([sibling(2), { ...good, body }]))).toThrow(CorruptValueError);
  });

  it('a tombstone with a non-empty body counts as corrupt', () => {
    expect(() => show(readOf([{ ...sibling(1, { deleted: true }), body: Buffer.from('x') }]))).toThrow(
      CorruptValueError,
    );
  });
});
