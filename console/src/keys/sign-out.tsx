import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { Confirm } from '../ui/confirm.tsx';
import { plural } from '../ui/format.ts';
import { countDrafts, dropDrafts } from './kept-drafts.ts';

/** Drafts hold values, so they must not stay in the tab for its next user. */
export function SignOut({ onSignOut }: { readonly onSignOut: () => void }): VNode {
  const [isAsking, setAsking] = useState(false);
  const leave = (): void => {
    dropDrafts();
    onSignOut();
  };
  return (
    <>
      <button type="button" class="small" onClick={() => (countDrafts() > 0 ? setAsking(true) : leave())}>
        Sign out
      </button>
      {isAsking && (
        <Confirm action="Discard and sign out" confirm={leave} cancel={() => setAsking(false)}>
          Signing out discards {plural(countDrafts(), 'unsaved draft')}.
        </Confirm>
      )}
    </>
  );
}
