import { accessSync, constants } from 'node:fs';
import { delimiter, join } from 'node:path';
import type { Role } from '@circlet/shared/host/machine.ts';
import { permissionsOf } from '@circlet/shared/protocol/permissions.ts';

/**
 * Finds the nats-server binary: `CIRCLET_NATS_SERVER`, or the first one on the PATH. Debian installs it in
 * /usr/sbin, which is not on a user's PATH.
 */
export function findNatsServer(env: NodeJS.ProcessEnv = process.env): string | undefined {
  const named = env['CIRCLET_NATS_SERVER'];
  if (named !== undefined) return isExecutable(named) ? named : undefined;
  const folders = [...(env['PATH'] ?? '').split(delimiter), '/usr/sbin', '/usr/local/bin'];
  return folders.map((folder) => join(folder, 'nats-server')).find(isExecutable);
}

const NAMED = process.env['CIRCLET_NATS_SERVER'];

export const NATS_SERVER_MISSING =
  NAMED === undefined
    ? 'nats-server is not installed: on Debian run "apt-get install nats-server" as root, on macOS "brew install nats-server", elsewhere download it from nats.io, or name it in CIRCLET_NATS_SERVER'
    : `CIRCLET_NATS_SERVER names "${NAMED}", which is not an executable file: correct it, or unset it to use the nats-server on the PATH`;

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return true;
  } catch {
    return false;
  }
}

export interface NatsPorts {
  readonly client: number;
  readonly route: number;
}

/**
 * Returns the configuration file of one server. With `isAlone` it lists no routes, and a running server drops
 * its routes on reload. With `hasSides` it tells its clients of no other server, so they stay on their side.
 *
 * It is core NATS only: no JetStream, nothing on disk. The ping interval is short because only pings detect a
 * frozen peer. The file is valid for Debian's 2.9, which the tests use; run 2.14.3 or later in production.
 */
export function natsConfig(
  name: string,
  own: NatsPorts,
  all: readonly NatsPorts[],
  { isAlone = false, hasSides = false, natsAuthorization: authorization = '' } = {},
): string {
  const others = isAlone ? [] : all.filter((other) => other !== own);
  const routes = others.map((other) => `    nats://route:open@127.0.0.1:${other.route}`);
  // A server still makes a reconnection that it had scheduled before the reload, so its peer must refuse it.
  const gate = `authorization { user: route, password: ${isAlone ? 'closed' : 'open'} }`;
  const cluster =
    all.length === 1
      ? ''
      : `cluster {\n  name: circlet\n  listen: "127.0.0.1:${own.route}"\n  no_advertise: ${hasSides}\n  ${gate}\n  routes: [\n${routes.join('\n')}\n  ]\n}\n`;
  return `server_name: ${name}
listen: "127.0.0.1:${own.client}"
max_payload: 1MB
ping_interval: "5s"
ping_max: 2
write_deadline: "5s"
lame_duck_grace_period: "2s"
lame_duck_duration: "30s"
${cluster}${authorization}`;
}

/** Returns an `authorization` block that admits these nkeys, each to the subjects of its role. */
export function natsAuthorization(cluster: string, nkeys: Readonly<Record<Role, string>>): string {
  const users = Object.entries(nkeys).map(([role, nkey]) => {
    const { publish, subscribe } = permissionsOf(cluster, role as Role);
    return `    { nkey: ${nkey}, permissions: { publish: ${JSON.stringify(publish)}, subscribe: ${JSON.stringify(subscribe)} } }\n`;
  });
  return `authorization {\n  users: [\n${users.join('')}  ]\n}\n`;
}
