// The write path: conditions, deletes, retries of writes that are already superseded, and clusters with
// fewer members than N.

import { etagOf } from '@circlet/coordinator/core/request/etag.ts';
import { historyOf } from '@circlet/shared/causality/history.ts';
import { describe, expect, it } from 'vitest';
import { Story, valueOf } from '../story.ts';

const etag = (story: Story) => {
  const response = story.response(story.get('p'));
  if (response.kind !== 'read') throw new Error('not read');
  return etagOf(
    story.world.clusterKey,
    response.read.state.siblings.map(({ writeId }) => writeId),
  );
};

describe('conditional writes (rule 17)', () => {
  // @rule 17
  it('a put with If-Match replaces only what its context covers', () => {
    const story = new Story({ seed: 1 });
    const context = story.written(story.put('p', 'X'));
    story.written(story.put('q', 'Y'));
    const condition = { kind: 'matches' as const, etags: [etag(story)] };
    story.written(story.put('p', 'Z', { context, condition }));
    expect(story.found(story.get('q', { r: 3 })).values).toEqual(['Y', 'Z']);
  });

  it('If-Match fails when the key has changed or is deleted', () => {
    const story = new Story({ seed: 2 });
    const first = story.written(story.put('p', 'X'));
    const condition = { kind: 'matches' as const, etags: [etag(story)] };
    story.written(story.put('q', 'Y'));
    expect(story.failed(story.put('p', 'Z', { context: first, condition }))).toEqual({
      code: 'precondition_failed',
      etag: etag(story),
    });
    const { context } = story.found(story.get('p'));
    story.written(story.remove('p', { context }));
    expect(
      story.failed(story.put('p', 'Z', { context, condition: { kind: 'matches', etags: ['*'] } })),
    ).toEqual({
      code: 'precondition_failed',
      etag: undefined,
    });
    expect(story.found(story.get('p', { r: 3 })).values).toEqual([]);
  });

  it('a read returns both a live value and a concurrent tombstone', () => {
    const story = new Story({ seed: 4 });
    const context = story.written(story.put('p', 'X'));
    story.written(story.put('q', 'Y'));
    story.written(story.remove('p', { context }));
    expect(story.found(story.get('q', { r: 3 }))).toMatchObject({ values: ['Y'], tombstones: 1 });
  });
});

describe('deletes', () => {
  // @rule 17
  it('a delete with a context writes its tombstone on replicas that lack the value, so the value is dead when it arrives', () => {
    const story = new Story({ seed: 10 });
    const { world, B, C } = story;
    const copies = world.tap({ kind: 'merge', to: [B, C] }, 'hold');
    const put = story.put('p', 'X', { w: 1 });
    const context = story.written(put);
    // B and C, which store the delete, have not received X yet.
    world.isolate(story.A);
    const remove = story.remove('q', { context, timeoutMs: 2_000 });
    world.until(() => story.stateAt(B) !== undefined, 2_000);
    copies.release();
    story.written(remove);
    story.settle();
    expect(story.holds(B)).toEqual([]);
    expect(story.holds(C)).toEqual([]);
    world.heal();
    world.run(3_000);
    story.untilDrained();
    expect(story.found(story.get('p', { r: 3 })).values).toEqual([]);
  });

  it('a delete without a context removes what the coordinator read, and spares a concurrent write', () => {
    const story = new Story({ seed: 11 });
    const { world } = story;
    story.written(story.put('p', 'X'));
    const leads = world.tap({ kind: 'lead', from: 'p' }, 'hold');
    const remove = story.remove('p');
    world.until(() => leads.seen === 1, 1_000);
    story.written(story.put('q', 'Y'));
    leads.release();
    story.written(remove);
    expect(story.found(story.get('q', { r: 3 })).values).toEqual(['Y']);
  });
});

describe('a write that is superseded before its retry (rule 22)', () => {
  // @rule 22
  it('the retry of a superseded write succeeds only when W replicas have the superseding write', () => {
    const story = new Story({ seed: 30 });
    const { world, A, B, C, D, E } = story;
    world.partition([A, 'q'], [B, C, D, E]);
    world.run(4_000);
    story.written(story.put('q', 'X', { idempotencyKey: 'k', w: 1 }));
    const { context } = story.found(story.get('q', { r: 1 }));
    story.written(story.put('q', 'Y', { context, w: 1 }));
    expect(story.stateAt(A)?.supersededIds).toHaveLength(1);

    // X's client retries through the same lead while the other nodes are unreachable, so W=2 cannot be met.
    const alone = story.put('q', 'X', { idempotencyKey: 'k', w: 2, timeoutMs: 1_000 });
    expect(story.failed(alone)).toMatchObject({ outcome: 'none' });
    world.crash('q');
    world.heal();
    world.isolate(C);
    world.run(3_000);
    for (const node of story.fallbacks) world.crash(node);
    expect(story.holds(B)).toEqual([]);
    expect(story.holds(C)).toEqual([]);
    story.written(story.put('p', 'X', { idempotencyKey: 'k', w: 2 }));
    expect(story.holds(B)).toEqual(['Y']);
    world.crash(A);
    world.run(3_000);
    expect(story.found(story.get('p', { r: 1 })).values).toEqual(['Y']);
  });
});

/**
 * A client that saw only X overwrites it with Y. X's client then retries and gets a success. C misses all of
 * it.
 */
function retried(seed: number) {
  const story = new Story({ seed, storage: 3 });
  const { world, C } = story;
  world.isolate(C);
  story.written(story.put('p', 'X', { idempotencyKey: 'k' }));
  story.written(story.put('q', 'beside'));
  const { writes, history } = story.found(story.get('q')).context;
  const seen = story.stateAt(story.A)?.siblings.find((sibling) => valueOf(sibling) === 'X');
  const context = {
    history: historyOf(seen?.dots ?? []),
    writes: writes.filter(({ writeId }) => writeId === seen?.writeId),
  };
  expect(history.actors.length).toBeGreaterThan(0);
  story.written(story.put('q', 'Y', { context }));
  const again = story.written(story.put('p', 'X', { idempotencyKey: 'k' }));
  world.heal();
  world.run(3_000);
  return { story, again };
}

describe('the context of a write that was superseded before its retry', () => {
  it('the context of a superseded retry is not satisfied by a replica that has neither write', () => {
    const { story, again } = retried(50);
    const { world, A, B, C } = story;
    expect(story.stateAt(C)).toBeUndefined();
    world.partition('q', [A, B]);
    world.run(4_000);
    expect(story.failed(story.get('q', { context: again, r: 1 }))).toMatchObject({ code: 'stale_replicas' });
    world.heal();
    world.run(3_000);
    expect(story.found(story.get('q', { context: again, r: 1 })).values).toEqual(['Y', 'beside']);
  });

  it('a put with the context of a superseded retry spares the values that its client never saw', () => {
    const { story, again } = retried(51);
    story.written(story.put('p', 'Z', { context: again }));
    expect(story.found(story.get('q', { r: 3 })).values).toEqual(['Y', 'Z', 'beside']);
  });
});

describe('fewer members than N (rule 24)', () => {
  // @rule 24
  it('with fewer members than N, each stores one copy, and a W or R above their number fails before anything is sent', () => {
    const story = new Story({ seed: 40, storage: 2 });
    const { world } = story;
    const leads = world.tap({ kind: 'lead' }, 'watch');
    expect(story.failed(story.put('p', 'X', { w: 3 }))).toMatchObject({
      code: 'quorum_unavailable',
      need: 3,
      got: 2,
      outcome: 'none',
    });
    expect(leads.seen).toBe(0);
    expect(story.failed(story.get('p', { r: 3 }))).toMatchObject({
      code: 'quorum_unavailable',
      need: 3,
      got: 2,
    });
    story.written(story.put('p', 'X'));
    expect(story.found(story.get('q')).values).toEqual(['X']);
    expect(story.owners).toHaveLength(2);
    expect(story.ownersAgree()).toBe(true);
  });

  it('a single member serves w=1 and r=1, and rejects the default quorum', () => {
    const story = new Story({ seed: 41, storage: 1 });
    story.written(story.put('p', 'X', { w: 1 }));
    expect(story.found(story.get('q', { r: 1 })).values).toEqual(['X']);
    expect(story.failed(story.put('p', 'Y'))).toMatchObject({ need: 2, got: 1, outcome: 'none' });
  });
});
