import { allowedHosts, isLoopback } from '@circlet/shared/config/allowed-hosts.ts';
import { clusterOptions, metricsHost, podName } from '@circlet/shared/config/cluster-options.ts';
import { flag, integer, OptionError, text, words } from '@circlet/shared/config/options.ts';
import { ZONE } from '@circlet/shared/ring/topology.ts';
import { SIBLINGS_DEFAULT_MAX, SIBLINGS_MAX } from '@circlet/shared/protocol/limits.ts';
import { DEFAULT_HTTP_LIMITS } from './service/limits.ts';
import { DEFAULT_TRACE_POLICY } from './telemetry/trace-policy.ts';

const MEBIBYTE = 1024 * 1024;

const originList = words({
  fallback: [],
  help: 'Origins of web pages that may call the HTTP API (CORS), separated by commas.',
});

const jaegerUrl = text({
  pattern: /^(?:|https?:\/\/[^\s/@?#]+(?:\/[^\s?#]*)?)$/,
  expected: 'an http or https URL without credentials, query or fragment',
  fallback: '',
  help: "Address of Jaeger's UI, to which the console links trace ids. It can be read without a token.",
});

export const coordinatorOptions = {
  name: podName,
  ...clusterOptions,
  zone: text({
    pattern: ZONE,
    expected: 'letters, digits, dots and dashes, 63 at most',
    fallback: '',
    help: 'Zone of this coordinator. It prefers the replicas and the NATS server there.',
  }),
  host: text({
    fallback: '127.0.0.1',
    help: 'Address of the HTTP API. Without credentials, only loopback is allowed.',
  }),
  port: integer({
    min: 0,
    max: 65535,
    fallback: 8080,
    help: 'Port of the HTTP API. 0 picks a free port and logs it.',
  }),
  adminListen: text({
    pattern: /^(?:none|(?:\[[0-9A-Fa-f:]+\]|[A-Za-z0-9.-]+):\d{1,5})$/,
    expected: 'host:port or none',
    fallback: 'none',
    help: 'Address (host:port) of the admin listener for topology changes, hints and backups, or none. Without credentials, only loopback is allowed.',
  }),
  accessFile: text({
    fallback: '',
    help: 'File with the tokens, roles and rights (docs/operations/security.md). It is reloaded when it changes. Required without --insecure-dev.',
  }),
  oidcIssuer: text({
    pattern: /^(?:|https:\/\/.+|http:\/\/(?:127\.|localhost[:/]).+)$/,
    expected: 'a URL that begins with https://',
    fallback: '',
    help: 'OpenID Connect provider whose JWTs are accepted. The access file defines the rights of their roles.',
  }),
  oidcAudience: text({ fallback: 'circlet', help: 'Audience that a JWT must have.' }),
  oidcRolesClaim: text({
    fallback: 'groups',
    help: 'JWT claim that lists the roles. Write a nested claim as a dotted path, such as realm_access.roles.',
  }),
  oidcJwks: text({
    pattern: /^(?!http:\/\/)|^http:\/\/(?:127(?:\.\d+){3}|localhost)[:/]/,
    expected: 'a file, or a URL that begins with https://',
    fallback: '',
    help: "File or HTTPS URL with the provider's public keys. Without it, they are found by discovery.",
  }),
  allowedHosts,
  corsOrigins: { ...originList, parse: (given: string) => originList.parse(given).map(checkedOrigin) },
  noConsole: flag({ help: 'Do not serve the web console at /console.' }),
  jaegerUrl: { ...jaegerUrl, parse: (given: string) => jaegerUrl.parse(given).replace(/\/+$/, '') },
  traceFailuresPerSecond: integer({
    min: 0,
    max: 1_000,
    fallback: DEFAULT_TRACE_POLICY.failuresPerSecond,
    help: 'Limit on the traces of failed or slow requests that were not sampled, for each route and problem code. A burst may have 50 times as many. 0 turns them off.',
  }),
  traceSlowMs: integer({
    min: 1,
    max: 3_600_000,
    fallback: DEFAULT_TRACE_POLICY.slowMs,
    help: 'A request that takes this long is traced. Waiting for a change or a lock does not count.',
  }),
  traceBuckets: flag({ help: "Name a request's buckets in its trace." }),
  auditWrites: flag({ help: 'Add every write to the audit log, with its caller and bucket.' }),
  tlsCertFile: text({
    fallback: '',
    help: 'File with the certificate chain of the HTTP API and the admin listener. Without it, they are not encrypted. It is read again when it changes.',
  }),
  tlsKeyFile: text({ fallback: '', help: 'File with the private key for --tls-cert-file.' }),
  metricsHost,
  metricsPort: integer({
    min: 0,
    max: 65535,
    fallback: 0,
    help: 'Port for health checks and metrics. 0 picks a free port and logs it.',
  }),
  requestsMax: integer({
    min: 1,
    max: 100_000,
    fallback: 2_000,
    help: 'Limit on operations in flight; beyond it, the busiest caller or bucket gets 429. A higher limit adds latency, not throughput.',
  }),
  bytesMax: integer({
    min: MEBIBYTE,
    max: 16_384 * MEBIBYTE,
    fallback: 64 * MEBIBYTE,
    help: 'Limit on the bytes held for large reads, writes and unsent responses; further large requests get 429.',
  }),
  stopDelaySeconds: integer({
    min: 0,
    max: 300,
    fallback: 0,
    help: 'How long to keep serving after SIGTERM, with "Connection: close", so that clients leave their connections before these are closed.',
  }),
  connectionsMax: integer({
    min: 1,
    max: 1_000_000,
    fallback: 4_096,
    help: 'Limit on open HTTP connections; further ones are closed. The metrics port is not affected.',
  }),
  watchesMax: integer({
    min: 0,
    max: 1_000_000,
    fallback: DEFAULT_HTTP_LIMITS.watches,
    help: 'Limit on open watch streams and waiting GETs, and separately on waiters for locks; further ones get 429. Keep it below half of --connections-max.',
  }),
  reconcilers: text({
    fallback: '',
    help: 'Directory of reconciler modules, which merge siblings. Every coordinator needs the same modules.',
  }),
  siblingsMax: integer({
    min: 2,
    max: SIBLINGS_MAX,
    fallback: SIBLINGS_DEFAULT_MAX,
    help: 'Limit on siblings per key; a write that would add another gets 409. Repair is never limited.',
  }),
} as const;

/**
 * Validates a CORS origin. Browsers send only the canonical form, so any other spelling would never match.
 */
function checkedOrigin(origin: string): string {
  const url = URL.parse(origin);
  if (url !== null && origin === `${url.protocol}//${url.host}` && !origin.includes('*')) return origin;
  throw new OptionError(
    'expected origins such as https://app.example.org: in lower case, without a path, a default port or a wildcard',
  );
}

export interface ListenAddress {
  readonly host: string;
  readonly port: number;
}

/** Parses the admin listener's address, or returns undefined for `none`. Throws {@link OptionError}. */
export function adminAddress(adminListen: string): ListenAddress | undefined {
  if (adminListen === 'none') return undefined;
  const colon = adminListen.lastIndexOf(':');
  const host = adminListen.slice(0, colon).replaceAll(/[[\]]/g, '');
  const port = Number(adminListen.slice(colon + 1));
  if (port > 65_535) throw new OptionError(`--admin-listen: expected a port up to 65535, not ${port}`);
  return { host, port };
}

/**
 * Throws {@link OptionError} unless the host is loopback. A listener without authentication must not be
 * reachable from other machines.
 */
export function checkLoopback(option: string, host: string): void {
  if (!isLoopback(host))
    throw new OptionError(`--${option}: without credentials only loopback is allowed, not "${host}"`);
}
