import { formatPercent } from '@circlet/shared/api/availability.ts';
import { BUSY_LOAD, type CombinedLoad, LABELS, notable, summaryOf } from '@circlet/shared/api/busiest.ts';
import type { BusyEntry } from '@circlet/shared/api/traffic.ts';
import type { VNode } from 'preact';
import { Name } from '../keys/names.tsx';
import { formatCount } from '../ui/format.ts';
import { Card, Table } from '../ui/parts.tsx';

const TITLE = 'Busiest callers, buckets and keys';

/** Names who causes the load, and who is refused. */
export function BusiestCard({ load }: { readonly load: CombinedLoad }): VNode {
  const entries = notable(load);
  if (entries.length === 0) return <Card title={TITLE} hint={`${whyNone(load)} ${summaryOf(load)}`} />;
  return (
    <Card title={TITLE} hint={summaryOf(load)}>
      <Table label="Load">
        <thead>
          <tr>
            <th scope="col">Kind</th>
            <th scope="col">Name</th>
            {['Load', 'Share', 'Got 429'].map((title) => (
              <th key={title} scope="col" class="num">
                {title}
              </th>
            ))}
          </tr>
        </thead>
        <tbody class="busiest">
          {entries.map((entry) => (
            <tr key={JSON.stringify([entry.kind, entry.bucket, entry.name, entry.id])}>
              <td>{LABELS[entry.kind] ?? entry.kind}</td>
              <NameCell entry={entry} />
              <td class="num">{formatCount(entry.load)}</td>
              <td class="num">{formatPercent(entry.load / load.total)}</td>
              <td class="num">{formatCount(entry.refused)}</td>
            </tr>
          ))}
        </tbody>
      </Table>
    </Card>
  );
}

function whyNone({ total }: CombinedLoad): string {
  return total < BUSY_LOAD
    ? `None is named below ${formatCount(BUSY_LOAD)} units a minute, or ${BUSY_LOAD / 60} small requests a second.`
    : 'None stands out, because the load is spread evenly.';
}

function NameCell({ entry: { name, bucket } }: { readonly entry: BusyEntry }): VNode {
  return (
    <td>
      {name === undefined ? (
        <span class="muted">(hidden without the right "read")</span>
      ) : (
        <Name text={name} />
      )}
      {bucket !== undefined && (
        <>
          <span class="muted"> in </span>
          <Name text={bucket} />
        </>
      )}
    </td>
  );
}
