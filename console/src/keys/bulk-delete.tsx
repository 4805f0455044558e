import type { VNode } from 'preact';
import { useEffect, useLayoutEffect, useState } from 'preact/hooks';
import { useSession } from '../shell/session.ts';
import { Confirm } from '../ui/confirm.tsx';
import { listOf, plural } from '../ui/format.ts';
import { useAction } from '../ui/load.ts';
import { Notice } from '../ui/parts.tsx';
import { Failure } from '../ui/states.tsx';
import { isSearch, type KeysAddress } from './address.ts';
import { Name } from './names.tsx';
import { deleteEntries, type Entry } from './store.ts';

interface BulkDeleteProps {
  /** Its bucket, kind and prefix must not change while the component is mounted. */
  readonly address: KeysAddress;
  readonly selected: readonly Entry[];
  readonly hasKeys: boolean;
  readonly onDeleted: () => void;
}

/** Deletes the selected keys and folders, or all keys of the prefix. Leaving the list stops it. */
export function BulkDelete({ address, selected, hasKeys, onDeleted }: BulkDeleteProps): VNode {
  const { circlet } = useSession();
  const [asked, ask] = useState<readonly Entry[]>();
  const [deleted, setDeleted] = useState<number>();
  const [stopping, setStopping] = useState<AbortController>();
  useEffect(() => () => stopping?.abort(), [stopping]);
  // The question must not outlast the ticks that it is about.
  useLayoutEffect(() => ask(undefined), [selected.length]);
  const { isBusy, error, run } = useAction();
  const remove = async (entries: readonly Entry[]): Promise<void> => {
    const stop = new AbortController();
    setStopping(stop);
    ask(undefined);
    setDeleted(0);
    try {
      await deleteEntries(circlet, address, entries, { signal: stop.signal, onProgress: setDeleted });
    } finally {
      onDeleted();
    }
  };
  const keys = plural(deleted ?? 0, 'key');
  if (isBusy)
    return (
      <div class="row" role="status">
        <progress aria-label="Deleting" /> Deleted {keys} so far. Leaving this list stops the delete.
        <button type="button" class="small" onClick={() => stopping?.abort()}>
          Stop
        </button>
      </div>
    );
  return (
    <>
      {asked !== undefined && (
        <Question
          address={address}
          entries={asked}
          confirm={() => run(() => remove(asked))}
          cancel={() => ask(undefined)}
        />
      )}
      {error === undefined ? (
        deleted !== undefined && <Notice tone="good" title={`Deleted ${keys}.`} />
      ) : stopping?.signal.aborted ? (
        <Notice tone="warn" title={`Stopped after ${keys}.`}>
          The request that was under way may have deleted more.
        </Notice>
      ) : (
        <Failure title={`The delete failed after ${keys}.`} error={error} />
      )}
      {hasKeys && (
        <div class="row">
          <button
            type="button"
            class="small danger"
            disabled={selected.length === 0}
            onClick={() => ask(selected)}
          >
            Delete {selected.length > 0 && selected.length} selected
          </button>
          {/* The prefix includes the keys that a search hides. */}
          {!isSearch(address) && (
            <button
              type="button"
              class="small"
              onClick={() => ask([{ key: address.prefix, isFolder: true }])}
            >
              {address.prefix === '' ? 'Delete all' : 'Delete this prefix'}
            </button>
          )}
        </div>
      )}
    </>
  );
}

interface QuestionProps {
  readonly address: KeysAddress;
  readonly entries: readonly Entry[];
  readonly confirm: () => void;
  readonly cancel: () => void;
}

/** A folder can hold any number of keys that the page has not shown, so its delete needs the bucket's name. */
function Question({ address: { bucket, atomic }, entries, confirm, cancel }: QuestionProps): VNode {
  const prefixes = entries.filter(({ isFolder }) => isFolder).map(({ key }) => key);
  const keys = entries.length - prefixes.length;
  const noun = atomic ? 'atomic key' : 'ordinary key';
  const proof = prefixes.length > 0 ? { label: 'Type the name of the bucket', text: bucket } : undefined;
  return (
    <Confirm action="Delete the keys" proof={proof} confirm={confirm} cancel={cancel}>
      Delete {keys > 0 && plural(keys, noun)}
      {keys > 0 && prefixes.length > 0 && ' and '}
      {prefixes.length > 0 && `every ${noun}`}
      {prefixes.some((prefix) => prefix !== '') && (
        <>
          {' '}
          that begins with <Name text={listOf(prefixes)} />
        </>
      )}{' '}
      in <Name text={bucket} />? This cannot be undone.
    </Confirm>
  );
}
