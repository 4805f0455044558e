import type { EventList, ProcessList } from '@circlet/shared/api/diagnostics.ts';
import { ALARM_LASTS } from '@circlet/shared/diagnostics/alarms.ts';
import type { NoResponse } from '../../core/admin/operator-requests.ts';
import type { DiagnosticsPort } from '../../service/port.ts';
import { HAS_CLIENTS } from '../../telemetry/refused-clients.ts';
import { isoTimeOf } from '../parse/http-date.ts';
import { type Reply, uncachedReply } from '../reply.ts';
import type { HttpRequest } from '../request.ts';

const REASONS: Readonly<Record<NoResponse['why'], string>> = {
  unreachable: 'the coordinator cannot reach the node',
  silent: 'the node did not answer in time',
  overloaded: 'the coordinator is collecting too many reports',
  not_ready: 'the coordinator has no topology',
  internal: 'the coordinator failed',
};

/** Processes repeat these for each other. They are no news. */
const UNLISTED = new Set([ALARM_LASTS, HAS_CLIENTS]);

/** Handles `/v1/cluster/events` from the coordinator's own copy, so it needs neither NATS nor a node. */
export function eventsReply(port: DiagnosticsPort | undefined, { principal }: HttpRequest): Reply {
  principal.authorizeOperator();
  const events = (port?.events.events ?? []).toReversed().flatMap(({ atMs, kind, process, text }) => {
    const at = isoTimeOf(atMs);
    return at === null || UNLISTED.has(kind) ? [] : { at, kind, process: process || undefined, text };
  });
  return uncachedReply(200, { events } satisfies EventList);
}

/** Handles `/v1/cluster/processes`. */
export async function processesReply(
  port: DiagnosticsPort | undefined,
  { principal }: HttpRequest,
): Promise<Reply> {
  principal.authorizeOperator();
  const list: ProcessList = { processes: [], missing: [] };
  if (port === undefined) return uncachedReply(200, list);
  list.processes.push({ name: port.name, role: 'coordinator', ...(await port.report()) });
  const answers = (port.cluster.ring?.topology.members ?? []).map(async ({ name }) => ({
    name,
    response: await port.inquire(name, { kind: 'reportRequest' }),
  }));
  for (const { name, response } of await Promise.all(answers)) {
    if (response.kind === 'noResponse') list.missing.push({ name, reason: REASONS[response.why] });
    if (response.kind === 'reportResponse')
      list.processes.push({
        name,
        role: 'storage',
        ...(JSON.parse(Buffer.from(response.json).toString()) as object),
      });
  }
  return uncachedReply(200, list);
}
