import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { atExit } from '@circlet/shared/testing/at-exit.ts';
import { Child } from '../src/child.ts';
import { freePorts } from '../src/free-ports.ts';
import { natsUrls } from '../src/layout.ts';
import type { LocalCluster } from './local-cluster.ts';

/** One more coordinator for a local cluster, started by any command line. */
export interface CoordinatorProcess {
  readonly child: Child;
  readonly port: number;
  readonly url: string;
  readonly adminUrl: string;
  readonly metricsUrl: string;
  /** Its stdout and stderr so far. */
  readonly output: () => string;
}

/** The environment with which a coordinator of this name joins the cluster, without credentials. */
export function coordinatorSettings(
  { layout }: LocalCluster,
  name: string,
): Readonly<Record<string, string>> {
  return {
    CIRCLET_NAME: name,
    CIRCLET_CLUSTER: 'local',
    CIRCLET_SECRETS_FILE: layout.secretsFile,
    CIRCLET_NATS_SERVERS: natsUrls(layout, name).join(','),
    CIRCLET_INSECURE_DEV: 'true',
  };
}

export async function startCoordinator(
  cluster: LocalCluster,
  name: string,
  [command = '', ...args]: readonly string[],
  moreEnv: Readonly<Record<string, string>>,
): Promise<CoordinatorProcess> {
  const [port = 0, adminPort, metricsPort] = await freePorts(3);
  const logFile = join(cluster.layout.shape.dataDir, 'logs', `${name}.log`);
  const env = {
    ...coordinatorSettings(cluster, name),
    CIRCLET_PORT: `${port}`,
    CIRCLET_ADMIN_LISTEN: `127.0.0.1:${adminPort}`,
    CIRCLET_METRICS_PORT: `${metricsPort}`,
    ...moreEnv,
  };
  const cancelKill = atExit(() => child.signal('SIGKILL'));
  const child: Child = new Child({ name, command, args, env, logFile }, cancelKill);
  return {
    child,
    port,
    url: `http://127.0.0.1:${port}`,
    adminUrl: `http://127.0.0.1:${adminPort}`,
    metricsUrl: `http://127.0.0.1:${metricsPort}`,
    output: () => readFileSync(logFile, 'utf8'),
  };
}
