import type { VNode } from 'preact';
import { Link } from '../shell/router.tsx';
import { formatBytes, formatFromNow, formatTime } from '../ui/format.ts';
import { Badge } from '../ui/parts.tsx';
import { type KeysAddress, keysHref, listHref } from './address.ts';
import { partsOf } from './folders.ts';
import { Name } from './names.tsx';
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
  const isAll = selected.length === entries.length;
  return (
    <div class="key-table">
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
            <th>Name</th>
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
      <td class="num expires" title={expiresAt && formatFromNow(expiresAt)}>
        {expiresAt === undefined
          ? lastModified !== undefined && <span class="muted">never</span>
          : formatTime(expiresAt)}
      </td>
    </>
  );
}
