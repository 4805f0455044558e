import { expect, it } from 'vitest';
import { type StorageEffect, toPeer } from '../effects.ts';
import type { BackupGroup } from './backups.ts';
import { CutRound } from './cut.ts';

const reply = (id: number) => toPeer('p', { kind: 'refused', id, reason: 'busy', monoMs: 0 });

// @rule 27, 56
it('a delayed reply is sent only in the epoch in which its step was served', () => {
  const group: Pick<BackupGroup, 'nodes'> = { nodes: ['a', 'b'] };
  const round = new CutRound('a', group as BackupGroup, 0);
  round.delay({ effects: [reply(1)] }, 0, 3);
  round.delay({ effects: [reply(2)] }, 0, 4);
  const effects: StorageEffect[] = [];
  round.close({ effects }, 4);
  expect(effects).toEqual([reply(2)]);
});
