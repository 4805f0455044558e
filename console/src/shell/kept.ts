import { type StateUpdater, useLayoutEffect, useReducer } from 'preact/hooks';
import { type Session, useSession } from './session.ts';

/** Signing out ends the session, and so drops all that its pages have kept. */
const shelves = new WeakMap<Session, Map<string, unknown>>();

/** Returns the session's one thing of this name, which outlives the page that has created it. */
export function useKept<T>(name: string, create: (session: Session) => T): T {
  const session = useSession();
  const shelf = shelves.get(session) ?? new Map<string, unknown>();
  shelves.set(session, shelf);
  if (!shelf.has(name)) shelf.set(name, create(session));
  return shelf.get(name) as T;
}

/**
 * Like `useState`, but the value survives a visit to another page. All components with this name share it, and work
 * that ends after the user has left can still set it.
 */
export function useKeptState<T>(name: string, initial: T): readonly [T, (update: StateUpdater<T>) => void] {
  const cell = useKept(name, () => {
    const readers = new Set<() => void>();
    const set = (update: StateUpdater<T>): void => {
      created.value = typeof update === 'function' ? (update as (last: T) => T)(created.value) : update;
      for (const tell of readers) tell();
    };
    const created = { value: initial, readers, set };
    return created;
  });
  const [, render] = useReducer<number, void>((count) => count + 1, 0);
  useLayoutEffect(() => {
    cell.readers.add(render);
    return () => void cell.readers.delete(render);
  }, [cell]);
  return [cell.value, cell.set];
}
