import { NO_BACKUPS } from '@circlet/shared/protocol/operator-node/backup.ts';
import type { HeartbeatAck } from '@circlet/shared/protocol/coordinator-node/heartbeat.ts';

/** Returns the heartbeat ack of an empty storage node that is ready. */
export function nodeReport(fields: Partial<HeartbeatAck> = {}): HeartbeatAck {
  return {
    id: 0,
    sentMs: 0,
    monoMs: 0,
    wallMs: 0,
    ready: true,
    writable: true,
    version: '1',
    keys: 0,
    bytes: 0,
    hintsHeld: [],
    members: [],
    filling: { left: 0, total: 0, bytes: 0 },
    backup: NO_BACKUPS,
    reaping: { waitsFor: 'nothing', dead: 0 },
    ...fields,
  };
}

/** Returns a heartbeat ack's entry for the hints held for `target`. */
export function hintsFor(
  target: string,
  fields: Partial<HeartbeatAck['hintsHeld'][number]> = {},
): HeartbeatAck['hintsHeld'][number] {
  return { target, keys: 1, bytes: 100, oldestAgeMs: 0, lastFailure: undefined, ...fields };
}
