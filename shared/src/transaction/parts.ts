import type { RegisterValue } from '../atomic/register.ts';
import { hasDot } from '../causality/history.ts';
import type { KeyState } from '../causality/key-state.ts';
import type { FullKey } from '../ring/key.ts';
import type { JointPart } from './intent.ts';
import { applied, dropped, resolved } from './resolve.ts';

/** A key's top value, and the state that it was taken from. */
interface Found {
  readonly value: RegisterValue;
  readonly state: KeyState;
}

/**
 * Whether a key has its part of a joint commit: still as a staged intent, or as the proof that stays in its history when
 * later writes replace the applied value. The transaction has committed if all its keys have their parts (rule 64).
 */
export function hasPart({ value, state }: Found, { mark, proof }: JointPart): boolean {
  return value.intent?.mark === mark || hasDot(state.history, proof);
}

/** Returns what a key with a staged intent holds, except for the receipts that the transaction adds. */
export function resolvedJointly(value: RegisterValue, isCommitted: boolean): RegisterValue {
  return isCommitted ? applied(value, value.revision, value.intent?.updates) : dropped(value);
}

/** Returns what a key holds once any intent is settled, given all keys at one moment, as in a cluster backup. */
export function settled(value: RegisterValue, find: (key: FullKey) => Found): RegisterValue {
  const { intent } = value;
  if (intent?.parts === undefined) return resolved(value, intent && find(intent.primary).value);
  return resolvedJointly(
    value,
    intent.parts.every((part) => hasPart(find(part.key), part)),
  );
}
