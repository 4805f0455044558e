// No dot is ever issued twice (design principle 3, rule 4). If two writes shared a dot, replicas would treat
// them as one and lose the other. A lead therefore starts a new actor whenever it cannot be sure of its last
// counter.

import { describe, expect, it } from 'vitest';
import { Story } from '../story.ts';

// @rule 4
describe('unique dots (design principle 3, rule 4)', () => {
  it('a fallback that has handed off and deleted its row leads the next write under a new actor', () => {
    const story = new Story({ seed: 1 });
    const { world, owners, D } = story;
    const away = () => {
      world.partition('p', owners);
      world.run(3_000);
    };
    away();
    story.written(story.put('p', 'X'));
    world.heal();
    world.run(3_000);
    story.untilDrained();
    expect(story.row(D, 'hints')).toBeUndefined();
    for (const owner of owners.slice(0, 1)) expect(story.holds(owner)).toEqual(['X']);

    away();
    story.written(story.put('p', 'Y'));
    const second = story.stateAt(D, 'hints')?.siblings[0]?.dots[0];
    expect(story.stateAt(story.A)?.history.actors).not.toContain(second?.actor);
    world.heal();
    world.run(3_000);
    story.untilDrained();
    expect(story.found(story.get('q', { r: 3 })).values).toEqual(['X', 'Y']);
    expect(world.alarms).toEqual([]);
  });

  it('an owner that restarts on an old copy of its disk reuses no dot', () => {
    const story = new Story({ seed: 2 });
    const { world, A } = story;
    const put = (value: string) => story.written(story.put('p', value));
    const values = ['1', '2', '3', '4', '5', '6', '7', '8'];
    values.slice(0, 4).forEach(put);
    const yesterday = world.cloneDisk(A);
    values.slice(4, 6).forEach(put);
    story.settle();
    world.crash(A);
    world.replaceDisk(A, yesterday);
    world.restart(A);
    world.run(3_000);
    values.slice(6).forEach(put);
    expect(story.found(story.get('q', { r: 3 })).values).toEqual(values);
    story.settle();
    expect(story.ownersAgree()).toBe(true);
    expect(world.alarms).toEqual([]);
  });

  it('an owner whose row is corrupt reuses no dot', () => {
    const story = new Story({ seed: 3 });
    const { world, A } = story;
    story.written(story.put('p', 'X'));
    story.settle();
    story.corrupt(A);
    story.written(story.put('p', 'Y'));
    expect(story.stateAt(A)?.siblings).toHaveLength(1);
    expect(story.found(story.get('q')).values).toEqual(['X', 'Y']);
    story.untilRepairable();
    story.found(story.get('q'));
    story.settle();
    expect(story.found(story.get('p', { r: 3 })).values).toEqual(['X', 'Y']);
    expect(world.alarms.map(({ notice }) => notice.event)).not.toContain('dot_issued_twice');
  });

  it('a lead keeps its actor while its row is intact, so the history stays short', () => {
    const story = new Story({ seed: 4 });
    let context = story.written(story.put('p', '0'));
    for (let i = 1; i < 50; i++) context = story.written(story.put('p', String(i), { context }));
    expect(story.stateAt(story.A)?.history.actors).toHaveLength(1);
    expect(story.found(story.get('q')).values).toEqual(['49']);
  });
});
