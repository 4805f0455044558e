import { OptionError, words } from './options.ts';

/**
 * A listener without credentials relies on loopback to keep others out. A web page can reach loopback too, by
 * pointing its own name at it (DNS rebinding), but its requests then carry that name as their Host.
 */
const names = words({
  fallback: [],
  help: 'Host names, separated by commas, under which loopback listeners without credentials respond, besides localhost and IP addresses.',
});

export const allowedHosts = { ...names, parse: (given: string) => names.parse(given).map(checkedName) };

function checkedName(name: string): string {
  if (/^[\w-]+(?:\.[\w-]+)*$/.test(name)) return name.toLowerCase();
  throw new OptionError('expected host names such as circlet.test, without a scheme, a port or a wildcard');
}

/** Returns whether a request with this Host header may be served. Every browser sends one. */
export function isAllowedHost(header: string | undefined, allowed: readonly string[]): boolean {
  if (header === undefined || NOT_FROM_DNS.test(header)) return true;
  return allowed.includes(header.replace(/\.?(?::\d*)?$/, '').toLowerCase());
}

/** IP addresses, `localhost` and the names below it (RFC 6761), which nobody else can point at this machine. */
const NOT_FROM_DNS = /^(?:\d{1,3}(?:\.\d{1,3}){3}|\[[\da-f:.]+\]|(?:[\w-]+\.)*localhost\.?)(?::\d*)?$/i;

export const HOST_NOT_ALLOWED =
  'This listener has no credentials, so it responds only if the Host is localhost, an IP address, or a name in --allowed-hosts (CIRCLET_ALLOWED_HOSTS).';

/** Returns whether an address to listen on is loopback. */
export function isLoopback(host: string): boolean {
  return /^(?:127(?:\.\d{1,3}){3}|localhost|::1)$/.test(host);
}

/** Returns the check of the metrics port. On any other address than loopback, the network restricts who reaches it. */
export function metricsHostCheck(options: {
  readonly metricsHost: string;
  readonly allowedHosts: readonly string[];
}): (header: string | undefined) => string | undefined {
  return (header) =>
    !isLoopback(options.metricsHost) || isAllowedHost(header, options.allowedHosts)
      ? undefined
      : HOST_NOT_ALLOWED;
}
