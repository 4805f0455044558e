import { formatPercent } from '@circlet/shared/api/availability.ts';
import { combined, type CombinedLoad, LABELS, notable, summaryOf } from '@circlet/shared/api/busiest.ts';
import type { BusyEntry, Load, Traffic } from '@circlet/shared/api/traffic.ts';
import { CircletError } from '@circlet/client/index.ts';
import type { Shape } from '@circlet/client/shape.ts';
import { reasonOf } from '../output/failure.ts';
import { formatCount, printable } from '../output/human.ts';
import { type Column, formatTable } from '../output/table.ts';
import { sayWarning } from '../output/terminal.ts';
import { getJson } from './get-json.ts';
import { clientFrom, type GlobalOptions, URL_DEFAULT } from './settings.ts';

/** If a balancer chooses at random, so many connections miss one of three coordinators once in 200 times. */
const CONNECTIONS_PER_COORDINATOR = 8;
const CONNECTIONS_MAX = 128;
const NAME_CHARACTERS_MAX = 48;

const SHAPE: Shape = {
  instance: 'string',
  'load?': {
    total: 'number',
    refused: 'number',
    busiest: [{ kind: 'string', 'name?': 'string', 'bucket?': 'string', load: 'number', refused: 'number' }],
  },
};

/** Asks every coordinator that the URLs lead to. Returns undefined if none tells its load. */
export async function loadOf(options: GlobalOptions): Promise<CombinedLoad | undefined> {
  const found = await Promise.all((options.url ?? [URL_DEFAULT]).map((url) => loadsBehind(url, options)));
  const loads = [...new Map(found.flatMap((each) => [...each])).values()];
  return loads.length === 0 ? undefined : combined(loads);
}

/** Returns loads by instance. A Service gives each connection to one coordinator, so each request has its own. */
async function loadsBehind(url: string, options: GlobalOptions): Promise<ReadonlyMap<string, Load>> {
  const client = clientFrom({ ...options, url: [url] });
  const ask = () => getJson<Traffic>(client, '/v1/cluster/traffic?load=1', SHAPE, { connection: 'close' });
  const loads = new Map<string, Load>();
  let asked = 0;
  for (let wanted = CONNECTIONS_PER_COORDINATOR; asked < wanted;) {
    // The rounds double, so that few requests exceed a token's rate limit.
    const length = Math.min(wanted - asked, Math.max(1, asked));
    const results = await Promise.all(Array.from({ length }, ask));
    for (const result of results)
      if (!(result instanceof CircletError) && result.load) loads.set(result.instance, result.load);
    const error = results.find((result) => result instanceof CircletError);
    if (error !== undefined) {
      const hasUsedUpRate = error.problem?.reason === 'rate' && loads.size > 0;
      if (!hasUsedUpRate)
        sayWarning(`The load may lack a coordinator at ${new URL(url).origin}: ${reasonOf(error)}.`);
      // A coordinator that hangs would make each further round wait too.
      break;
    }
    asked += length;
    wanted = Math.min(CONNECTIONS_MAX, Math.max(1, loads.size) * CONNECTIONS_PER_COORDINATOR);
  }
  return loads;
}

/** Returns nothing for an idle cluster, and one line if the load is light. */
export function loadTable(load: CombinedLoad | undefined): string {
  if (load === undefined || load.total === 0) return '';
  const line = summaryOf(load);
  const entries = notable(load);
  if (entries.length === 0) return `${line}\n`;
  const columns: readonly Column<BusyEntry>[] = [
    { title: 'KIND', value: ({ kind }) => LABELS[kind] ?? kind },
    { title: 'NAME', value: nameOf },
    { title: 'LOAD', value: (entry) => formatCount(entry.load), align: 'right' },
    { title: 'SHARE', value: (entry) => formatPercent(entry.load / load.total), align: 'right' },
    { title: 'GOT 429', value: (entry) => formatCount(entry.refused), align: 'right' },
  ];
  return `\n${line}\n${formatTable(columns, entries)}`;
}

function nameOf({ name, bucket }: BusyEntry): string {
  const own = name === undefined ? '(hidden without the right "read")' : shortened(name);
  return bucket === undefined ? own : `${own} in ${shortened(bucket)}`;
}

/** Keeps both ends, because keys often share a prefix. */
function shortened(name: string): string {
  const characters = Array.from(printable(name));
  if (characters.length <= NAME_CHARACTERS_MAX) return characters.join('');
  const half = NAME_CHARACTERS_MAX / 2;
  return `${characters.slice(0, half).join('')}…${characters.slice(1 - half).join('')}`;
}
