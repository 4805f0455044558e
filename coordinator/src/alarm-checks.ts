import type { NatsTransport } from '@circlet/shared/io/nats-transport.ts';
import type { Cause, Checks } from '@circlet/shared/diagnostics/alarms.ts';
import type { RefusedClients } from './telemetry/refused-clients.ts';

/** A server that is replaced is away for less than a minute, or two if its machine must pull the image. */
const NATS_SECONDS = 180;
/** No rollout takes two servers at once, but one that is back can count as unreachable for another 30 s. */
const SEVERAL_NATS_SECONDS = 45;

type Bus = Pick<NatsTransport, 'unreachable' | 'split'>;

/** The lasting alarms of a coordinator. */
export function alarmChecks(bus: Bus, clients: RefusedClients): Checks {
  return {
    nats_server_lost: () => lostServers(bus),
    clients_refused: (wallMs) => clients.check(wallMs),
  };
}

function lostServers({ unreachable, split }: Bus): Cause[] {
  const causes: Cause[] = [...unreachable]
    .toSorted(([a], [b]) => (a < b ? -1 : 1))
    .map(([server, error]) => ({
      subject: server,
      afterSeconds: NATS_SECONDS,
      text: `The NATS server ${server} is unreachable.`,
      fields: { error },
    }));
  if (unreachable.size > 1)
    causes.push({
      subject: 'several',
      afterSeconds: SEVERAL_NATS_SECONDS,
      text: `${unreachable.size} NATS servers are unreachable at once.`,
    });
  if (split !== undefined)
    causes.push({ afterSeconds: NATS_SECONDS, text: 'NATS servers have lost the routes between them.' });
  return causes;
}
