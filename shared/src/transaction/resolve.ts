import type { RegisterValue } from '../atomic/register.ts';
import type { Revision } from '../atomic/revision.ts';
import { isOnPrimary, type Update } from './intent.ts';

/** Returns the value as it is once its intent is dropped. */
export function dropped(value: RegisterValue): RegisterValue {
  return { ...value, intent: undefined };
}

/** Returns the update that a group's commit has for the hold on a key. */
export function updateFor({ intent }: RegisterValue, updates: readonly Update[] = []): Update | undefined {
  return updates.find(({ mark }) => mark === intent?.mark);
}

/** Returns the value as it is once its intent is applied, except for the receipts that a group adds. */
export function applied(
  value: RegisterValue,
  revision: Revision,
  updates?: readonly Update[],
): RegisterValue {
  const { intent } = value;
  const update = updateFor(value, updates);
  if (update !== undefined)
    return { ...dropped(value), revision: update.revision, tag: update.tag, content: update.content };
  // Neither a check changes its key, nor a hold for which the group has no update.
  if (intent?.write === undefined || intent.updates !== undefined) return dropped(value);
  return { ...dropped(value), revision, tag: intent.id, content: intent.write.content };
}

/**
 * Returns what a key holds, given the value of its intent's primary (rule 51). If the primary has lost the transaction's
 * id, the result is right only if the key was read no earlier than the primary, or both come from one cluster backup.
 */
export function resolved(value: RegisterValue, primary: RegisterValue | undefined): RegisterValue {
  const { intent } = value;
  if (intent === undefined) return value;
  const commit = primary?.intent?.id === intent.id ? primary.intent.commit : undefined;
  if (commit === undefined) return dropped(value);
  const isNamed = isOnPrimary(intent) || commit.others.some(({ mark }) => mark === intent.mark);
  return isNamed ? applied(value, commit.revision, primary?.intent?.updates) : dropped(value);
}
