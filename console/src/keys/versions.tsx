import type { Sibling, WriteResult } from '@circlet/client/index.ts';
import type { VNode } from 'preact';
import { useLayoutEffect, useState } from 'preact/hooks';
import { useSession } from '../shell/session.ts';
import { Confirm } from '../ui/confirm.tsx';
import { plural } from '../ui/format.ts';
import { Notice } from '../ui/parts.tsx';
import { Empty, Failure } from '../ui/states.tsx';
import { type KeyName, kindOf } from './address.ts';
import { checkTtl, type Draft, draftOf, EMPTY_DRAFT, expiryOf, type Version, versionOf } from './draft.ts';
import type { Question } from './draft-form.tsx';
import { Editor } from './editor.tsx';
import { ExpiryForm } from './expiry-form.tsx';
import { useKeptDraft } from './kept-drafts.ts';
import { LockNotice } from './lock.tsx';
import { Name } from './names.tsx';
import { OtherKey } from './other-kind.tsx';
import { whyNoEditor } from './rights.ts';
import { Siblings } from './siblings.tsx';
import { deleteKey, isConflict, putKey, type Read, touchKey } from './store.ts';
import { Value } from './value.tsx';
import { useWrite } from './writes.tsx';

interface VersionsProps {
  readonly name: KeyName;
  readonly read: Read;
  readonly reload: () => void;
  readonly onBegin: () => void;
  readonly onCancel: () => void;
  /** A newer read would become the basis of the write, which would then replace a change that the user has not seen. */
  readonly onAtWork: (isAtWork: boolean) => void;
  readonly onWritten: (title: string, result: WriteResult) => void;
}

interface Edit {
  readonly is: 'edit';
  readonly draft: Draft;
  /** The tag of what the page showed when the user began. */
  readonly etag: string | undefined;
}

/** What the user has begun. A confirmation is about its `read`, even if a newer one arrives behind the dialog. */
type Task =
  | Edit
  | { readonly is: 'keep'; readonly read: Read; readonly sibling: Sibling }
  | { readonly is: 'delete'; readonly read: Read }
  | { readonly is: 'expiry' };

/** What a read found under a key, and the ways to change that. */
export function Versions({
  name,
  read,
  reload,
  onBegin,
  onCancel,
  onAtWork,
  onWritten,
}: VersionsProps): VNode {
  const session = useSession();
  const { raw } = session.circlet;
  const kept = useKeptDraft<Edit>(name);
  const [begun, setBegun] = useState<Task>();
  const task = kept.value ?? begun;
  const writing = useWrite(name, [read, task]);
  const [first] = read.siblings;
  const hasSiblings = read.siblings.length + read.omitted > 1;
  const refusal = whyNoEditor(session, name.bucket);
  const offersTasks =
    refusal === undefined && task?.is !== 'edit' && task?.is !== 'expiry' && !writing.isBusy;
  const hasChanged = task?.is === 'edit' && task.etag !== read.etag;
  const isAtWork = task !== undefined || writing.isBusy || isConflict(writing.error);
  useLayoutEffect(() => onAtWork(isAtWork), [isAtWork]);

  const begin = (next: Task): void => {
    onBegin();
    setBegun(next);
  };
  const end = (): void => {
    kept.set(undefined);
    setBegun(undefined);
  };
  const cancel = (): void => {
    end();
    onCancel();
  };
  const edit = (sibling: Sibling | undefined): void =>
    begin({ is: 'edit', etag: read.etag, draft: sibling ? draftOf(sibling, read.atMs) : EMPTY_DRAFT });
  const save = async (seen: Read, version: Version): Promise<void> => {
    const result = await putKey(raw, name, seen, version, kept.unanswered);
    end();
    onWritten('The value is saved.', result);
  };
  const remove = async (seen: Read): Promise<void> => {
    end();
    onWritten('The key is deleted.', await deleteKey(raw, name, seen));
  };
  const keep = async (seen: Read, sibling: Sibling): Promise<void> => {
    if (sibling.deleted) return await remove(seen);
    end();
    await save(seen, versionOf(draftOf(sibling, seen.atMs), [sibling], Date.now()));
  };
  const touch = async (ttlSeconds: number): Promise<void> =>
    onWritten('The expiry is changed.', await touchKey(raw, name, read, checkTtl(ttlSeconds)));
  // A write that keeps the expiry keeps that of the current value, which a draft can be older than.
  const withCurrentExpiry = (draft: Draft): Draft =>
    first && !hasSiblings && draft.expiry !== 'default'
      ? { ...draft, expiry: expiryOf(first, read.atMs) }
      : draft;
  const conflict = <Conflict atomic={name.atomic} reload={reload} />;

  return (
    <>
      {first === undefined && <OtherKey name={name} />}
      {first === undefined && (
        <Empty>
          This key has no value. An {kindOf(name)} key of this name was never written, was deleted or has
          expired. Replicas keep the record of a delete for a day or two.
        </Empty>
      )}
      {first && name.atomic && <LockNotice name={name} sibling={first} />}
      {hasSiblings && (
        <Siblings
          name={name}
          read={read}
          resolve={
            offersTasks ? { keep: (sibling) => begin({ is: 'keep', read, sibling }), merge: edit } : undefined
          }
        />
      )}
      {first && !hasSiblings && (task?.is !== 'edit' || hasChanged) && <Value name={name} sibling={first} />}
      {hasChanged && (
        <Notice tone="warn" title="The key has changed since you began.">
          Its current state is above. If you continue, you replace that.
        </Notice>
      )}
      {task?.is === 'edit' && (
        <Editor
          draft={withCurrentExpiry(task.draft)}
          onChange={(draft) => kept.set({ ...task, draft })}
          kept={kept}
          stored={read.siblings}
          saveLabel={hasSiblings ? 'Replace the siblings' : 'Save'}
          question={hasSiblings ? questionToReplace(read) : undefined}
          save={(version) => save(read, version)}
          cancel={cancel}
          basis={read}
          conflict={conflict}
        />
      )}
      {task?.is === 'delete' && (
        <Confirm action="Delete the key" confirm={() => writing.run(() => remove(task.read))} cancel={end}>
          Delete the {kindOf(name)} key <Name text={name.key} />? This cannot be undone.
        </Confirm>
      )}
      {task?.is === 'keep' && (
        <Confirm
          action="Discard the others"
          confirm={() => writing.run(() => keep(task.read, task.sibling))}
          cancel={end}
        >
          Keep only sibling {task.read.siblings.indexOf(task.sibling) + 1}
          {task.sibling.deleted && ', which deletes the key'}, and discard{' '}
          {plural(task.read.siblings.length - 1, 'other sibling')}? This cannot be undone.
        </Confirm>
      )}
      {task?.is === 'expiry' && (
        <ExpiryForm
          touch={(seconds) => writing.isBusy || writing.run(() => touch(seconds))}
          cancel={cancel}
        />
      )}
      {writing.error &&
        (isConflict(writing.error) ? (
          conflict
        ) : (
          <Failure title="Could not write the key." error={writing.error} isDated />
        ))}
      {writing.isBusy && task?.is !== 'edit' && <p role="status">Writing…</p>}
      {refusal !== undefined && <p class="muted">{refusal}</p>}
      {offersTasks && (
        <div class="row">
          {!hasSiblings && (
            <button type="button" onClick={() => edit(first)}>
              {first ? 'Edit' : 'Create'}
            </button>
          )}
          {first && (
            <button type="button" onClick={() => begin({ is: 'expiry' })}>
              Change the expiry
            </button>
          )}
          {first && (
            <button type="button" class="danger" onClick={() => begin({ is: 'delete', read })}>
              Delete
            </button>
          )}
        </div>
      )}
    </>
  );
}

const questionToReplace = ({ siblings }: Read): Question => ({
  action: 'Keep only this value',
  text: `Replace ${plural(siblings.length, 'sibling')} with the value in the form? This cannot be undone.`,
});

function Conflict({ atomic, reload }: { readonly atomic: boolean; readonly reload: () => void }): VNode {
  return (
    <Notice tone="bad" title="Nothing was written, because the key has changed since you read it.">
      {atomic ? 'The compare-and-set failed (412).' : 'The tag that you read no longer matches (412).'}{' '}
      <button type="button" class="small" onClick={reload}>
        Show the current value
      </button>
    </Notice>
  );
}
