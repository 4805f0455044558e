import assert from 'node:assert/strict';
import { Narrator } from './narration/narrator.ts';
import type { Scenario } from './scenario.ts';

/** A write replaces exactly the versions that its client has seen, so two concurrent writes both survive. */
export const siblings: Scenario<{ laptopRereads: boolean }> = {
  title: 'Versions and siblings (Dynamo, section 4.4)',
  settings: { laptopRereads: false }, // Try true.
  choices: { laptopRereads: [false, true] },

  play(stage, { laptopRereads }) {
    const narrator = new Narrator(stage, { storage: 3 });
    const { story } = narrator;
    story.written(story.put('p', 'tea', { w: 3 }));

    narrator.say('A phone and a laptop both read the cart.');
    const onPhone = narrator.get();
    let onLaptop = narrator.get();

    narrator.say('The phone adds milk.', ['lead', 'leadReply']);
    narrator.put(cartOf([...onPhone.values, 'milk']), { context: onPhone.context });

    if (laptopRereads) {
      narrator.say('The laptop reads the cart again.');
      onLaptop = narrator.get();
    }
    narrator.say('The laptop adds cake to the cart that it has read.', ['lead', 'leadReply']);
    narrator.put(cartOf([...onLaptop.values, 'cake']), { context: onLaptop.context });

    narrator.say(`The next read finds ${laptopRereads ? 'one version, with both changes' : 'two siblings'}.`);
    const { values, context } = narrator.get();
    assert.deepEqual(values, laptopRereads ? ['tea+milk+cake'] : ['tea+cake', 'tea+milk']);
    if (laptopRereads) return;

    narrator.say('The reader merges them, and writes the result with that context.', ['lead', 'leadReply']);
    narrator.put(cartOf(values), { context });

    narrator.say('The cart has one version again, and no item was lost.');
    narrator.showDisks();
    for (const owner of story.owners) assert.deepEqual(story.holds(owner), ['tea+cake+milk']);
  },
};

/** The application's merge: a cart with every item of these carts. */
function cartOf(carts: readonly string[]): string {
  return [...new Set(carts.flatMap((cart) => cart.split('+')))].join('+');
}
