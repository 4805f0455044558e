import assert from 'node:assert/strict';
import type { WorldWatch } from '../world/world-options.ts';
import { GossipLog } from './narration/gossip-log.ts';
import { Narrator } from './narration/narrator.ts';
import type { Scenario } from './scenario.ts';

/** The nodes find out which of them is down, and one broken link does not mislead them. */
export const gossip: Scenario<{ brokenLinks: number }> = {
  title: 'Gossip (Dynamo, section 4.8)',
  settings: { brokenLinks: 2 }, // Try 1.
  choices: { brokenLinks: [1, 2] },

  play(stage, { brokenLinks }) {
    const opinions = new Opinions();
    const narrator = new Narrator(stage, { storage: 3, watch: opinions });
    const { world, A, B, C } = narrator.story;

    // The links break just as A pings C, so that A is the first to notice.
    let cutOff: readonly string[] | undefined;
    const log = new GossipLog(narrator, ({ from, to }, { step }) => {
      if (from === A && to === C && step === 'ping') cutOff ??= [A, B].slice(0, brokenLinks);
      return (cutOff ?? []).some((node) => (from === C && to === node) || (from === node && to === C));
    });

    narrator.say(
      `The network cuts C off from ${brokenLinks === 2 ? 'A and B' : 'A, but not from B'}. A probes C.`,
    );
    log.showStep(A, C, 'ping');
    log.showStep(A, B, 'pingRequest');
    log.showStep(B, C, 'ping');
    if (brokenLinks === 1) log.showStep(C, B, 'ack');
    log.showStep(B, A, 'pingReport');

    if (brokenLinks === 1) {
      world.run(30_000);
      assert.deepEqual(opinions.of(A, C), []);
      narrator.say('Half a minute later, A has never suspected C, because B reaches it every time.');
      return;
    }

    narrator.say('A suspects C, and adds that news to its next messages.');
    log.showNews(A, B, C, 'suspect');

    world.run(30_000);
    for (const node of [A, B]) assert.deepEqual(opinions.of(node, C), ['suspect', 'down']);
    narrator.say("B's own probe fails too. C does not object in time, so both mark it as down.");

    narrator.say('The link between A and C works again.');
    cutOff = [B];
    log.showNews(A, C, C, 'down');
    log.showRefutation(C, A);
    log.showNews(A, B, C, 'alive');

    world.run(30_000);
    for (const node of [A, B]) assert.equal(opinions.of(node, C).at(-1), 'alive');
    narrator.say('Both know that C is alive, although B has heard it only from A.');
  },
};

/** Collects from the nodes' logs how each has changed its mind about the others. */
class Opinions implements WorldWatch {
  private readonly changes: { node: string; member: unknown; status: unknown }[] = [];

  of(node: string, member: string): readonly unknown[] {
    return this.changes
      .filter((each) => each.node === node && each.member === member)
      .map(({ status }) => status);
  }

  logged: WorldWatch['logged'] = (node, { event, fields }) => {
    if (event === 'member_changed')
      this.changes.push({ node, member: fields?.['member'], status: fields?.['status'] });
  };
  changed(): void {}
  recorded(): void {}
  opened(): void {}
}
