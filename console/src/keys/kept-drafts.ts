import { useMemo } from 'preact/hooks';
import { useKeptState } from '../shell/kept.ts';
import { useSession } from '../shell/session.ts';
import { storage } from '../shell/token.ts';

/** A tab can outlive an upgrade, so a change to the fields of a draft needs a new number. */
const PREFIX = 'circlet-draft-1 ';

export interface KeptDraft<T> {
  /** Undefined until the user has changed something. */
  readonly value: T | undefined;
  /** False if the tab's storage is blocked or full. The draft then survives only links. */
  readonly isStored: boolean;
  readonly set: (value: T | undefined) => void;
}

/** Unsaved work, which survives links, a reload and a new sign-in. A token with another name does not see it. */
export function useKeptDraft<T>(subject: string): KeptDraft<T> {
  const id = PREFIX + JSON.stringify([useSession().name, subject]);
  const initial = useMemo(() => ({ value: load(id) as T | undefined, isStored: true }), [id]);
  const [state, setState] = useKeptState(id, initial);
  return { ...state, set: (value) => setState({ value, isStored: store(id, value) }) };
}

function load(id: string): unknown {
  const json = storage()?.getItem(id);
  if (!json) return undefined;
  return JSON.parse(json, (name, field) => (name === 'bytes' ? Uint8Array.fromBase64(field) : field));
}

function store(id: string, value: unknown): boolean {
  const tab = storage();
  // If the new draft does not fit, the old one must not come back in its place.
  tab?.removeItem(id);
  if (tab === undefined || value === undefined) return false;
  try {
    tab.setItem(
      id,
      JSON.stringify(value, (_, field) => (field instanceof Uint8Array ? field.toBase64() : field)),
    );
    return true;
  } catch (error) {
    if (error instanceof DOMException && error.name === 'QuotaExceededError') return false;
    throw error;
  }
}

const storedIds = (): string[] => Object.keys(storage() ?? {}).filter((id) => id.startsWith(PREFIX));

export const countDrafts = (): number => storedIds().length;

export function dropDrafts(): void {
  for (const id of storedIds()) storage()?.removeItem(id);
}
