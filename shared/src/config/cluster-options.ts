import { CLUSTER_ID, WEIGHT_MAX, ZONE } from '../ring/topology.ts';
import { NODE_NAME } from '../causality/dot.ts';
import { type Ignored, ignoredOf } from './ignored-settings.ts';
import { flag, type Given, integer, OptionError, type OptionValues, text, words } from './options.ts';
import { REPLICAS_MAX } from '../protocol/limits.ts';
import type { FoundingConfig, FoundingMember } from '../ring/founding.ts';
import { VNODES_MAX } from '../ring/position.ts';

/** The options that both storage nodes and coordinators take. */
export const clusterOptions = {
  cluster: text({
    pattern: CLUSTER_ID,
    expected: 'lower-case letters, digits and dashes, 32 at most',
    fallback: 'circlet',
    scope: 'cluster',
    help: 'Cluster id. Clusters that share a NATS server need different ids.',
  }),
  secretsFile: text({
    scope: 'cluster',
    help: 'File with the cluster key and the context keys, identical for every process (docs/operations/security.md).',
  }),
  natsServers: words({
    fallback: ['nats://127.0.0.1:4222'],
    help: 'NATS servers, separated by commas. List all of them, so that the process can leave one that fails or is cut off. It prefers a server whose name ends in @ and its zone. An address with tls:// is used only with TLS.',
  }),
  natsNkeyFile: text({
    fallback: '',
    help: "File with the nkey seed of this role's NATS user (docs/operations/security.md). Required without --insecure-dev.",
  }),
  natsCaFile: text({
    fallback: '',
    help: 'File with the CA certificates that verify the NATS servers. With it, TLS is required; without it, tls:// trusts the CAs that Node trusts.',
  }),
  natsCertFile: text({ fallback: '', help: 'File with the client certificate for NATS.' }),
  natsKeyFile: text({ fallback: '', help: 'File with the private key for --nats-cert-file.' }),
  insecureDev: flag({
    help: 'Run without HTTP authentication or NATS credentials. The HTTP API then listens on loopback only.',
  }),
  logLevel: text({
    pattern: /^(?:trace|debug|info|warn|error|silent)$/,
    expected: 'trace, debug, info, warn, error or silent',
    fallback: 'info',
    help: 'Lowest level that is logged.',
  }),
} as const;

/** The files that authenticate a process to NATS; see `io/nats-dial.ts`. */
export interface NatsCredentials {
  readonly nkeyFile: string | undefined;
  readonly caFile: string | undefined;
  readonly certFile: string | undefined;
  readonly keyFile: string | undefined;
}

export const podName = text({
  pattern: NODE_NAME,
  expected: 'a DNS label: lower-case letters, digits and dashes, 63 at most',
  help: 'Name of this process, stable across restarts. The cluster identifies a node by its name, not its address.',
});

export const metricsHost = text({
  fallback: '127.0.0.1',
  help: 'Address for health checks and metrics. They need no credentials, so admit only probes and Prometheus.',
});

/**
 * The options that determine the first topology. Only storage nodes found a cluster; coordinators learn the
 * result.
 */
export const foundingOptions = {
  initialMembers: words({
    fallback: [],
    scope: 'cluster',
    help: 'The first nodes of a new cluster, as name[=zone[:weight]], separated by commas. Without it, the node can only join an existing cluster.',
  }),
  vnodes: integer({
    min: 1,
    max: VNODES_MAX,
    fallback: 256,
    scope: 'cluster',
    help: 'Number of vnodes, a power of two. It is fixed when the cluster is created, so allow three for each node that you may ever have.',
  }),
  replicas: integer({
    min: 1,
    max: REPLICAS_MAX,
    fallback: 3,
    scope: 'cluster',
    help: 'Replicas of each key (N) in a new cluster. A restored cluster has the N of its backup, unless this is set. "circlet cluster plan replicas" changes N later.',
  }),
} as const;

const file = (path: string) => (path === '' ? undefined : path);

export function requiresTls(server: string): boolean {
  return /^tls:\/\//i.test(server);
}

/** Returns undefined for `--insecure-dev` without an nkey file or `tls://`. Throws {@link OptionError}. */
export function natsCredentials(
  options: Pick<
    OptionValues<typeof clusterOptions>,
    'insecureDev' | 'natsServers' | 'natsNkeyFile' | 'natsCaFile' | 'natsCertFile' | 'natsKeyFile'
  >,
): NatsCredentials | undefined {
  const nkeyFile = file(options.natsNkeyFile);
  if (nkeyFile === undefined && !options.insecureDev) {
    throw new OptionError(
      '--nats-nkey-file is needed: NATS must authenticate this process. To run without credentials, on loopback only, give --insecure-dev',
    );
  }
  if (nkeyFile === undefined && !options.natsServers.some(requiresTls)) return undefined;
  if ((options.natsCertFile === '') !== (options.natsKeyFile === ''))
    throw new OptionError('--nats-cert-file and --nats-key-file go together: give both, or none');
  return {
    nkeyFile,
    caFile: file(options.natsCaFile),
    certFile: file(options.natsCertFile),
    keyFile: file(options.natsKeyFile),
  };
}

export function ignoredNatsOptions(
  { natsNkeyFile, natsServers }: Pick<OptionValues<typeof clusterOptions>, 'natsNkeyFile' | 'natsServers'>,
  given: Given<typeof clusterOptions>,
): readonly Ignored[] {
  if (natsNkeyFile !== '' || natsServers.some(requiresTls)) return [];
  const why =
    'without --nats-nkey-file or a tls:// address the process connects to NATS with no credentials and no certificates';
  return ignoredOf(given, ['natsCaFile', 'natsCertFile', 'natsKeyFile'], why);
}

/** Returns undefined when no initial members are configured. Throws {@link OptionError}. */
export function foundingConfig(
  cluster: string,
  initialMembers: readonly string[],
  vnodes: number,
  replicas: number,
): FoundingConfig | undefined {
  if (initialMembers.length === 0) return undefined;
  if ((vnodes & (vnodes - 1)) !== 0)
    throw new OptionError(`--vnodes: expected a power of two, not ${vnodes}`);
  const members = initialMembers.map(parseMember).toSorted((a, b) => (a.name < b.name ? -1 : 1));
  const twice = members.find((member, i) => member.name === members[i - 1]?.name);
  if (twice !== undefined) throw new OptionError(`--initial-members: ${twice.name} is there twice`);
  return { cluster, vnodes, replicas, members };
}

function parseMember(word: string): FoundingMember {
  const [, name = '', zone = 'default', weightText = '1'] =
    /^([^=]+)(?:=([^:]+)(?::(\d+))?)?$/.exec(word) ?? [];
  const weight = Number(weightText);
  if (!NODE_NAME.test(name) || !ZONE.test(zone) || weight < 1 || weight > WEIGHT_MAX) {
    throw new OptionError(
      `--initial-members: expected name[=zone[:weight]] with a weight from 1 to ${WEIGHT_MAX}, not "${word}"`,
    );
  }
  return { name, zone, weight };
}
