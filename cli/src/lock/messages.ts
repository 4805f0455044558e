/**
 * `circlet lock` is two processes. The one that the user started runs the command in its own process group, as `flock`
 * does, so that the terminal and job control work. Ctrl-Z stops that whole group, so a keeper in a session of its own
 * holds the lock, and stops the command if the lock is lost.
 */

/** The variable that makes `circlet lock` a keeper. Its value is the mark of the command's processes. */
export const KEEPER = '_CIRCLET_LOCK_KEEPER';

export type FromKeeper =
  { readonly type: 'turn' } | { readonly type: 'run'; readonly token: string } | { readonly type: 'stopped' };

export type ToKeeper =
  | { readonly type: 'awake' }
  | { readonly type: 'started'; readonly identity: string | undefined }
  | { readonly type: 'ended'; readonly code: number };
