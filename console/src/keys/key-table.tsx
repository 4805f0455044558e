import type { VNode } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { Link } from '../shell/router.tsx';
import { useSession } from '../shell/session.ts';
import { formatBytes, formatTime } from '../ui/format.ts';
import { useLoad } from '../ui/load.ts';
import { Badge } from '../ui/parts.tsx';
import { Failure } from '../ui/states.tsx';
import { type KeysAddress, keysHref, listHref } from './address.ts';
import { partsOf } from './folders.ts';
import { Name } from './names.tsx';
import { countKeys } from './scan.ts';
import type { Entry } from './store.ts';

interface KeyTableProps {
  readonly address: KeysAddress;
  readonly entries: readonly Entry[];
  readonly selected: readonly Entry[];
  /** Undefined if the token may not delete. */
  readonly select: ((entries: readonly Entry[]) => void) | undefined;
}

export function KeyTable({ address, entries, selected, select }: KeyTableProps): VNode {
  const folder = partsOf(address.prefix, address.folders).slice(0, -1).join('');
  const { raw } = useSession().circlet;
  // Counting lists every key of a folder, so it waits for a click.
  const [counted, setCounted] = useState<readonly Entry[]>([]);
  const counts = useLoad(
    async (signal) => {
      const texts = new Map<string, string>();
      for (const { key } of counted) texts.set(key, await countKeys(raw, address, key, signal));
      return texts;
    },
    [raw, counted],
  );
  const folders = entries.filter(({ isFolder }) => isFolder);
  const isCounting = counted.length > 0 && !counts.data && !counts.error;
  const isAll = selected.length === entries.length;
  const box = useRef<HTMLDivElement>(null);
  const openRow = useRef<Element>(null);
  // Opening or closing a key changes the height of the list, which would take that key's row out of view.
  useLayoutEffect(() => {
    const row = box.current?.querySelector('tr:has([aria-current])') ?? null;
    (row ?? openRow.current)?.scrollIntoView({ block: 'nearest' });
    openRow.current = row;
  }, [address.key]);
  return (
    <div ref={box} class="key-table">
      {counts.error && <Failure title="Could not count the keys." error={counts.error} />}
      <table aria-label="Folders and keys">
        <thead>
          <tr>
            {select && (
              <td class="tick">
                <input
                  type="checkbox"
                  aria-label="Select this page"
                  checked={isAll}
                  onChange={() => select(isAll ? [] : entries)}
                />
              </td>
            )}
            <th scope="col">
              Name{' '}
              {folders.length > 0 && (
                <button type="button" class="small" onClick={() => setCounted(folders)}>
                  {isCounting ? 'Counting…' : 'Count keys'}
                </button>
              )}
            </th>
            <th class="num">Size</th>
            <th class="num written">Written</th>
            <th class="num expires">Expires</th>
          </tr>
        </thead>
        <tbody>
          {entries.map((entry) => {
            const { key, isFolder, siblingCount } = entry;
            const isSelected = selected.includes(entry);
            const toggle = (): void =>
              select?.(isSelected ? selected.filter((each) => each !== entry) : [...selected, entry]);
            return (
              <tr key={key}>
                {select && (
                  <td class="tick">
                    <input
                      type="checkbox"
                      aria-label={`Select ${key}`}
                      checked={isSelected}
                      onChange={toggle}
                    />
                  </td>
                )}
                <th scope="row">
                  <Link
                    to={isFolder ? listHref(address, key) : keysHref({ ...address, key, view: '' })}
                    class={isFolder && 'folder'}
                    isCurrent={!isFolder && key === address.key}
                  >
                    <Name text={key.slice(folder.length) || key} />
                  </Link>{' '}
                  {siblingCount !== undefined && <Badge tone="warn">{siblingCount} siblings</Badge>}
                  {entry.isUnreadable && <Badge tone="bad">cannot be read</Badge>}
                  {isFolder && <span class="muted">{counts.data?.get(key)}</span>}
                </th>
                <Facts entry={entry} />
              </tr>
            );
          })}
        </tbody>
      </table>
    </div>
  );
}

function Facts({ entry: { bytes, lastModified, expiresAt } }: { readonly entry: Entry }): VNode {
  return (
    <>
      <td class="num">{bytes !== undefined && formatBytes(bytes)}</td>
      <td class="num written muted">{lastModified !== undefined && formatTime(lastModified)}</td>
      <td class="num expires">
        {expiresAt === undefined
          ? lastModified !== undefined && <span class="muted">never</span>
          : formatTime(expiresAt)}
      </td>
    </>
  );
}
