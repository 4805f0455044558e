import type { Tap } from '../../world/tap.ts';
import type { Commands, TransactionStory } from './transaction-story.ts';

/** Sends transactions through p, which dies before any of them takes this step. Returns the tap that holds up the sweep. */
export function abandon(tx: TransactionStory, before: 'commit' | 'apply', ...all: readonly Commands[]): Tap {
  const { world } = tx;
  const sweep = world.tap({ kind: 'sweepIntents' }, 'drop');
  const lost = world.tap(
    { from: 'p', where: (message) => message.kind === 'proposeStep' && message.step?.kind === before },
    'drop',
  );
  for (const commands of all) tx.send('p', commands);
  tx.reach(lost);
  world.run(50);
  world.crash('p');
  lost.stop();
  return sweep;
}
