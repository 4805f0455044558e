import { isIPv6 } from 'node:net';

/** A probe discloses no data, and a load balancer sends it under a name of its own choice. */
export const PROBE = /^\/healthz\/(?:startup|live|ready)(?:\?|$)/;

/** A name or an address in brackets, and a port (RFC 9110, section 7.2, and RFC 3986, section 3.2.2). */
const HOST =
  /^(?:(?:[\w.~!$&'()*+,;=-]|%[\da-f]{2})*|\[v[\da-f]+\.[\w.~!$&'()*+,;=:-]+\]|\[(.+)\])(?::\d*)?$/i;

/** Reserved (RFC 6761), so a middleware that looks at the URL cannot take it for a name of this server. */
const NO_NAME = 'invalid';

/** Nearly all requests of a listener have the same Host, which then costs one comparison. */
let lastUnchanged = 'localhost';

/**
 * Hono's adapter builds a URL from the Host, and refuses one that the URL parser would spell differently, such as
 * `[0:0:0:0:0:0:0:1]`, or that it cannot parse. Returns the Host to show the adapter. An invalid one is left for the
 * adapter to refuse, unless the request is a probe.
 */
export function hostForUrl(host: string, target: string): string {
  if (host === lastUnchanged || host === '') return host;
  if (!isValid(host)) return PROBE.test(target) ? NO_NAME : host;
  const url = URL.parse(`http://${host}`);
  if (url === null) return NO_NAME;
  if (url.hostname !== host.replace(/:\d+$/, '').toLowerCase()) return url.host;
  lastUnchanged = host;
  return host;
}

function isValid(host: string): boolean {
  const match = HOST.exec(host);
  return match !== null && (match[1] === undefined || isIPv6(match[1]));
}
