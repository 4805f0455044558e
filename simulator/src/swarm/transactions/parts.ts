import { must, unreachable } from '@circlet/shared/assert.ts';
import type { Answer } from '../../checks/atomic/history.ts';
import type { Command } from '../../checks/atomic/model.ts';
import type { Part } from '../../checks/transactions/history.ts';
import { sign } from '../../checks/transactions/orders.ts';
import type { LockVerb, PlannedTransaction, TransactionVerb } from '../plan.ts';
import { balanceOf, NAMES, STOCK } from './keys.ts';

const OVERDRAFT_MAX = 100;

/** The verbs that read their keys first. */
export const READING: ReadonlySet<TransactionVerb> = new Set(['close', 'skew']);

/** Returns the operations of a step, given what it has `read`. Its id goes into each value, which makes that unique. */
export function partsOf(
  verb: Exclude<TransactionVerb, LockVerb>,
  { id, atomicKeys, ttlSeconds, limit }: PlannedTransaction,
  read: readonly Answer[],
): readonly Part[] {
  const onKeys = (...commands: Part['command'][]) =>
    commands.map((command, i) => ({ key: must(atomicKeys[i], 'a step has three keys'), command }));
  const put = { kind: 'put', value: { by: id }, ...(ttlSeconds !== undefined && { ttlSeconds }) } as const;
  const pay = (by: number): Command => ({
    kind: 'patch',
    edits: [
      { op: 'set', path: ['by'], value: id },
      { op: 'increment', path: ['balance'], by, min: -OVERDRAFT_MAX },
    ],
  });
  const [first, second] = read.map((answer) => (answer.kind === 'found' ? answer : undefined));
  const amount = 1 + ((37 * id) % 60);
  switch (verb) {
    case 'read':
      return atomicKeys.map((key) => ({ key, command: undefined }));
    case 'order':
      return atomicKeys.map((key) => ({ key, command: sign(`${id}`, key === STOCK ? limit : undefined) }));
    case 'transfer':
      return onKeys(pay(amount), pay(-amount));
    case 'spread':
      return onKeys(pay(-2 * amount), pay(amount), pay(amount));
    case 'close':
      return onKeys({ kind: 'delete', condition: first?.etag ?? 'absent' }, pay(balanceOf(first?.content)));
    case 'write':
      return onKeys(put, put);
    case 'claim':
      return onKeys(put, { ...put, condition: 'absent' });
    case 'free':
      return onKeys({ kind: 'delete' }, { kind: 'delete' });
    case 'rename':
      return onKeys(put, { kind: 'delete', condition: '*' }, { ...put, condition: 'absent' });
    case 'skew':
      return onKeys(
        { kind: 'check', condition: `${first?.revision ?? 'absent'}` },
        // One in three only checks, which takes the path of a snapshot.
        { ...(id % 3 === 0 ? { kind: 'check' } : put), condition: second?.etag ?? 'absent' },
      );
    case 'fenced':
      return [{ key: NAMES[0], command: put }];
    default:
      return unreachable(verb);
  }
}
