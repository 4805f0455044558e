import { CircletError, type Sibling, type WriteResult } from '@circlet/client/index.ts';
import type { VNode } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { href, Link } from '../shell/router.tsx';
import { useSession } from '../shell/session.ts';
import { useLoad } from '../ui/load.ts';
import { Badge, Card, Notice } from '../ui/parts.tsx';
import { Empty, Failure, Loaded } from '../ui/states.tsx';
import { TraceLink } from '../ui/trace-link.tsx';
import { type KeyName, keyParams, kindOf } from './address.ts';
import { type Draft, draftOf, EMPTY_DRAFT, type Version, versionOf } from './draft.ts';
import { Editor } from './editor.tsx';
import { ExpiryForm } from './expiry-form.tsx';
import { Live } from './live.tsx';
import { LockNotice } from './lock.tsx';
import { Name } from './names.tsx';
import { OtherKey } from './other-kind.tsx';
import { Replicas } from './replicas.tsx';
import { Siblings } from './siblings.tsx';
import { deleteKey, isConflict, putKey, type Read, readKey, stateOf } from './store.ts';
import { useWrite } from './use-write.ts';
import { Value } from './value.tsx';

interface KeyDetailProps {
  /** It must not change while the component is mounted. */
  readonly name: KeyName;
  readonly onWritten: () => void;
}

/** One key: its versions, the ways to change them, and the replicas' answers. */
export function KeyDetail({ name, onWritten }: KeyDetailProps): VNode {
  const { circlet, may } = useSession();
  const [written, setWritten] = useState<{ readonly title: string; readonly traceId: string | undefined }>();
  const explain = may('admin', name.bucket);
  // A write drops the read that it replaced, so that no second write can be based on that read.
  const [writes, setWrites] = useState(0);
  const load = useLoad(
    (signal) => readKey(circlet.raw, name, { explain, signal }),
    [circlet, explain, writes],
  );
  const [isAtWork, setAtWork] = useState(false);
  // The page keeps its read while that is right, because the replicas' answers belong to it.
  const latest = useRef({ load, isAtWork });
  latest.current = { load, isAtWork };
  const refreshIfChanged = async (): Promise<void> => {
    // If this read fails, that of the refresh shows why.
    const found = await circlet.raw
      .get(name.bucket, name.key, { atomic: name.atomic })
      .catch(() => undefined);
    const { data, error, refresh } = latest.current.load;
    if (!latest.current.isAtWork && (error || !found || !data || stateOf(found) !== stateOf(data))) refresh();
  };
  const heading = useRef<HTMLHeadingElement>(null);
  const focusHeading = (): void => heading.current?.focus();
  useLayoutEffect(focusHeading, [writes]);
  const explanation = load.error instanceof CircletError ? load.error.explanation : load.data?.explanation;
  const report = (title: string, { traceId }: WriteResult): void => {
    setWritten({ title, traceId });
    setWrites((count) => count + 1);
    onWritten();
  };
  return (
    <>
      <section class="card" aria-label="Key">
        <div class="card-head">
          <h2 ref={heading} tabIndex={-1} class="key-heading">
            <Name text={name.key} />
          </h2>
          <div class="row">
            <Badge tone="plain">{kindOf(name)}</Badge>
            {load.data?.revision !== undefined && (
              <span title="A revision only grows, but it does not count the writes.">
                <Badge tone="info">revision {String(load.data.revision)}</Badge>
              </span>
            )}
            {load.data && <Live range={name} isPaused={isAtWork} refresh={() => void refreshIfChanged()} />}
            <Link to={href('ring', keyParams(name))}>Show on the ring</Link>
            <button type="button" class="small" onClick={load.reload}>
              Reload
            </button>
          </div>
        </div>
        {written && (
          <Notice tone="good" title={written.title}>
            {written.traceId !== undefined && (
              <>
                Trace <TraceLink id={written.traceId} />
              </>
            )}
          </Notice>
        )}
        {load.data?.degraded && (
          <Notice tone="warn" title="This may be stale.">
            Too few of the key's owners answered, so fallbacks made up the quorum.
          </Notice>
        )}
        <Loaded load={load} what="the key">
          {(read) => (
            <Versions
              name={name}
              read={read}
              reload={load.reload}
              onBegin={() => setWritten(undefined)}
              onCancel={focusHeading}
              onAtWork={setAtWork}
              onWritten={report}
            />
          )}
        </Loaded>
      </section>
      {explanation && <Replicas key={explanation.traceId} name={name} explanation={explanation} />}
      {!explain && (
        <Card title="Replicas" hint="The replicas' answers need the admin right on this bucket." />
      )}
    </>
  );
}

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

/** What the user has begun. `read` is what the page showed at that time. */
type Task = { readonly read: Read } & (
  | { readonly is: 'edit'; readonly draft: Draft }
  | { readonly is: 'delete' | 'expiry' }
);

function Versions({ name, read, reload, onBegin, onCancel, onAtWork, onWritten }: VersionsProps): VNode {
  const { circlet, may } = useSession();
  const [task, setTask] = useState<Task>();
  const writing = useWrite(read);
  const [first] = read.siblings;
  const hasSiblings = read.siblings.length + read.omitted > 1;
  const isIdle = may('write', name.bucket) && task === undefined && !writing.isBusy;
  const hasChanged = task !== undefined && task.is !== 'expiry' && task.read.etag !== read.etag;
  const isAtWork = task !== undefined || writing.isBusy || writing.error !== undefined;
  useLayoutEffect(() => onAtWork(isAtWork), [isAtWork]);

  const begin = (next: Task): void => {
    onBegin();
    setTask(next);
  };
  const cancel = (): void => {
    setTask(undefined);
    onCancel();
  };
  const edit = (sibling: Sibling | undefined): void =>
    begin({ is: 'edit', read, draft: sibling ? draftOf(sibling, read.atMs) : EMPTY_DRAFT });
  const save = async (version: Version): Promise<void> =>
    onWritten('The value is saved.', await putKey(circlet.raw, name, read, version));
  const remove = async (): Promise<void> => {
    setTask(undefined);
    onWritten('The key is deleted.', await deleteKey(circlet.raw, name, read));
  };
  const touch = async (ttlSeconds: number): Promise<void> => {
    const { bucket, key, atomic } = name;
    const result = await circlet.raw.touch(bucket, key, { ttlSeconds, atomic });
    if (result === undefined) throw new Error('It has been deleted, or has expired.');
    onWritten('The expiry is changed.', result);
  };
  const keep = (sibling: Sibling): void => {
    onBegin();
    writing.run(() =>
      sibling.deleted ? remove() : save(versionOf(draftOf(sibling, read.atMs), Date.now())),
    );
  };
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
      {hasSiblings && <Siblings read={read} resolve={isIdle ? { keep, merge: edit } : undefined} />}
      {first && !hasSiblings && (task?.is !== 'edit' || hasChanged) && <Value sibling={first} />}
      {hasChanged && (
        <Notice tone="warn" title="The key has changed since you began.">
          Its current state is above. If you continue, you replace that.
        </Notice>
      )}
      {task?.is === 'edit' && (
        <Editor
          initial={task.draft}
          saveLabel={hasSiblings ? 'Replace the siblings' : 'Save'}
          save={save}
          cancel={cancel}
          basis={read}
          conflict={conflict}
        />
      )}
      {task?.is === 'delete' && <ConfirmDelete confirm={() => writing.run(remove)} cancel={cancel} />}
      {task?.is === 'expiry' && (
        <ExpiryForm touch={(seconds) => writing.run(() => touch(seconds))} cancel={cancel} />
      )}
      {writing.error &&
        (isConflict(writing.error) ? (
          conflict
        ) : (
          <Failure title="Could not write the key." error={writing.error} />
        ))}
      {writing.isBusy && <p role="status">Writing…</p>}
      {isIdle && (
        <div class="row">
          {!hasSiblings && (
            <button type="button" onClick={() => edit(first)}>
              {first ? 'Edit' : 'Create'}
            </button>
          )}
          {first && (
            <button type="button" onClick={() => begin({ is: 'expiry', read })}>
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

function ConfirmDelete({
  confirm,
  cancel,
}: {
  readonly confirm: () => void;
  readonly cancel: () => void;
}): VNode {
  const safe = useRef<HTMLButtonElement>(null);
  useLayoutEffect(() => safe.current?.focus(), []);
  return (
    <div class="row" role="group" aria-label="A delete cannot be undone">
      A delete cannot be undone.
      <button type="button" class="danger" onClick={confirm}>
        Delete the key
      </button>
      <button ref={safe} type="button" onClick={cancel}>
        Cancel
      </button>
    </div>
  );
}
