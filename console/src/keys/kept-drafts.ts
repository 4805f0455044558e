import { useMemo } from 'preact/hooks';
import { useKeptState } from '../shell/kept.ts';
import { useSession } from '../shell/session.ts';
import { storage } from '../shell/token.ts';
import { type FormAddress, keysHref } from './address.ts';

/** A tab can outlive an upgrade, so a change to the fields of a draft needs a new number. */
const PREFIX = 'circlet-draft-2 ';

interface Work<T> {
  /** Undefined until the user has changed something. */
  readonly value: T | undefined;
  /** The fingerprints of the saves that may have been applied. */
  readonly unanswered: readonly string[];
}

const NO_WORK: Work<never> = { value: undefined, unanswered: [] };

export interface KeptDraft<T> extends Work<T> {
  readonly address: FormAddress;
  /** False if the tab's storage is blocked or full. The draft then survives only links. */
  readonly isStored: boolean;
  readonly set: (value: T | undefined) => void;
  readonly setUnanswered: (unanswered: readonly string[]) => void;
}

/** Unsaved work, which survives links, a reload and a new sign-in. A token with another name does not see it. */
export function useKeptDraft<T>(address: FormAddress): KeptDraft<T> {
  const { name, ended } = useSession();
  const id = PREFIX + JSON.stringify([name, keysHref(address)]);
  const initial = useMemo(() => ({ ...(load(id) as Work<T>), isStored: true }), [id]);
  const [state, setState] = useKeptState(id, initial);
  const keep = (work: Work<T>): void => setState({ ...work, isStored: store(id, work) });
  return {
    ...state,
    address,
    set: (value) => keep(value === undefined ? NO_WORK : { value, unanswered: state.unanswered }),
    setUnanswered: (unanswered) => {
      // A save that ends after the user has signed out must not put the draft back.
      if (!ended.aborted) keep({ value: state.value, unanswered });
    },
  };
}

function load(id: string): unknown {
  const json = storage()?.getItem(id);
  if (!json) return NO_WORK;
  return JSON.parse(json, (name, field) => (name === 'bytes' ? Uint8Array.fromBase64(field) : field));
}

function store(id: string, work: Work<unknown>): boolean {
  const tab = storage();
  // If the new draft does not fit, the old one must not come back in its place.
  tab?.removeItem(id);
  if (tab === undefined || work.value === undefined) return false;
  try {
    tab.setItem(
      id,
      JSON.stringify(work, (_, field) => (field instanceof Uint8Array ? field.toBase64() : field)),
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
