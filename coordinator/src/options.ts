import { clusterOptions, metricsHost, podName } from '@circlet/shared/config/cluster-options.ts';
import { integer, OptionError, text, words } from '@circlet/shared/config/options.ts';
import { SIBLINGS_DEFAULT_MAX, SIBLINGS_MAX } from '@circlet/shared/protocol/limits.ts';

const MEBIBYTE = 1024 * 1024;

const originList = words({
  fallback: [],
  help: 'Origins of web pages that may call the HTTP API (CORS), separated by commas, such as https://app.example.org.',
});

export const coordinatorOptions = {
  name: podName,
  ...clusterOptions,
  host: text({
    fallback: '127.0.0.1',
    help: 'Address to listen on. Without credentials only loopback is allowed.',
  }),
  port: integer({
    min: 0,
    max: 65535,
    fallback: 8080,
    help: 'Port of the HTTP API; 0 takes any free one and logs it.',
  }),
  adminListen: text({
    pattern: /^(?:none|(?:\[[0-9A-Fa-f:]+\]|[A-Za-z0-9.-]+):\d{1,5})$/,
    expected: 'host:port or none',
    fallback: 'none',
    help: 'Where membership changes are asked for, host:port, apart from the HTTP API; none turns them off. Without credentials only loopback is allowed.',
  }),
  accessFile: text({
    fallback: '',
    help: 'File that says who may do what (docs/operations/security.md). Read again when it changes.',
  }),
  oidcIssuer: text({
    pattern: /^(?:|https:\/\/.+|http:\/\/(?:127\.|localhost[:/]).+)$/,
    expected: 'a URL that begins with https://',
    fallback: '',
    help: 'OpenID Connect provider whose JWTs are taken as well. Their roles have their rights in the access file.',
  }),
  oidcAudience: text({ fallback: 'circlet', help: 'Audience that these JWTs have to name.' }),
  oidcRolesClaim: text({
    fallback: 'groups',
    help: 'Claim of these JWTs that lists roles; a nested one as a dotted path, such as realm_access.roles.',
  }),
  oidcJwks: text({
    pattern: /^(?!http:\/\/)|^http:\/\/(?:127(?:\.\d+){3}|localhost)[:/]/,
    expected: 'a file, or a URL that begins with https://',
    fallback: '',
    help: "File or URL with the provider's public keys, for one whose discovery document cannot be fetched. Empty: discovery names them.",
  }),
  corsOrigins: { ...originList, parse: (given: string) => originList.parse(given).map(checkedOrigin) },
  tlsCertFile: text({
    fallback: '',
    help: 'File with the certificate of the HTTP API and the admin listener, and those that vouch for it. Empty: they are not encrypted.',
  }),
  tlsKeyFile: text({ fallback: '', help: 'File with the key of that certificate.' }),
  metricsHost,
  metricsPort: integer({
    min: 0,
    max: 65535,
    fallback: 0,
    help: 'Port for health and metrics; 0 takes any free one and logs it.',
  }),
  requestsMax: integer({
    min: 1,
    max: 100_000,
    fallback: 2_000,
    help: 'Requests under way before further ones are answered 429. More of them wait longer, and are not served faster.',
  }),
  bytesMax: integer({
    min: MEBIBYTE,
    max: 16_384 * MEBIBYTE,
    fallback: 64 * MEBIBYTE,
    help: 'Bytes of values held for reads, writes and unsent responses before further large requests are answered 429.',
  }),
  connectionsMax: integer({
    min: 1,
    max: 1_000_000,
    fallback: 4_096,
    help: 'Open HTTP connections before further ones are closed. Health has a port of its own.',
  }),
  reconcilers: text({
    fallback: '',
    help: 'Directory of the modules that merge concurrent values in buckets that name one. Every coordinator needs the same. Empty: none.',
  }),
  siblingsMax: integer({
    min: 2,
    max: SIBLINGS_MAX,
    fallback: SIBLINGS_DEFAULT_MAX,
    help: 'Concurrent values of one key before a write that would add another is answered 409. Repair is never limited.',
  }),
} as const;

/** Browsers send one spelling of an origin, so any other could never match. */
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

/** Where the admin listener is to be, if anywhere. Throws {@link OptionError}. */
export function adminAddress(adminListen: string): ListenAddress | undefined {
  if (adminListen === 'none') return undefined;
  const colon = adminListen.lastIndexOf(':');
  const host = adminListen.slice(0, colon).replaceAll(/[[\]]/g, '');
  const port = Number(adminListen.slice(colon + 1));
  if (port > 65_535) throw new OptionError(`--admin-listen: expected a port up to 65535, not ${port}`);
  return { host, port };
}

/** Throws {@link OptionError} unless it is on this machine alone: nobody has to show who they are. */
export function checkLoopback(option: string, host: string): void {
  if (!LOOPBACK.test(host))
    throw new OptionError(`--${option}: without credentials only loopback is allowed, not "${host}"`);
}

const LOOPBACK = /^(?:127(?:\.\d{1,3}){3}|localhost|::1)$/;
