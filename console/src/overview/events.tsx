import type { EventList } from '@circlet/shared/api/diagnostics.ts';
import type { VNode } from 'preact';
import { useKeptState } from '../shell/kept.ts';
import { useSession } from '../shell/session.ts';
import { formatFromNow, formatTime } from '../ui/format.ts';
import { useLoad } from '../ui/load.ts';
import { Badge, Card, Table, type Tone } from '../ui/parts.tsx';
import { Empty, Loaded } from '../ui/states.tsx';

const FIRST_ROWS = 12;
const TROUBLES = new Set(['alarm', 'bus_down', 'disk_full', 'node_down', 'store_missing', 'unavailable']);
const RECOVERIES = new Set([
  'alarm_ended',
  'available',
  'bus_up',
  'disk_has_room',
  'node_up',
  'refilled',
  'store_found',
]);

function toneOf(kind: string): Tone {
  if (TROUBLES.has(kind)) return 'bad';
  return RECOVERIES.has(kind) ? 'good' : 'plain';
}

/** The recent events of the cluster, or of one node. */
export function EventsCard({ everyMs, node }: { readonly everyMs: number; readonly node?: string }): VNode {
  const { getJson } = useSession();
  const load = useLoad((signal) => getJson<EventList>('/v1/cluster/events', signal), [getJson], { everyMs });
  const [showsAll, setShowsAll] = useKeptState('all events show', false);
  const events = load.data?.events.filter(({ process }) => node === undefined || process === node) ?? [];
  const toggle = events.length > FIRST_ROWS && (
    <button type="button" class="small" onClick={() => setShowsAll(!showsAll)}>
      {showsAll ? 'Show the latest' : `Show all ${events.length}`}
    </button>
  );
  return (
    <Card title="Events" actions={toggle}>
      <Loaded load={load} what="the events">
        {() =>
          events.length === 0 ? (
            <Empty>No failure, move, backup or alarm is on record.</Empty>
          ) : (
            <Table label="Events, newest first">
              <tbody class="events">
                {(showsAll ? events : events.slice(0, FIRST_ROWS)).map(({ at, kind, text }) => (
                  <tr key={at + text}>
                    <td class="muted" title={formatFromNow(at)}>
                      {formatTime(at)}
                    </td>
                    <td>
                      <Badge tone={toneOf(kind)}>{kind.replaceAll('_', ' ')}</Badge>
                    </td>
                    <td>{text}</td>
                  </tr>
                ))}
              </tbody>
            </Table>
          )
        }
      </Loaded>
    </Card>
  );
}
