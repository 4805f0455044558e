import { once } from 'node:events';
import type { ListenOptions, Server, Socket } from 'node:net';

const WILDCARD = '0.0.0.0';
const MAPPED = '::ffff:';

/**
 * Starts a server. As in Go, and so for NATS, `0.0.0.0` means every address, of IPv6 too. One manifest then works on
 * every network, which `::` would not, because it fails on a kernel without IPv6.
 */
export async function listen(server: Server, options: ListenOptions): Promise<void> {
  const at = async (host: string | undefined): Promise<void> => {
    await once(server.listen({ ...options, host }), 'listening');
  };
  if (options.host !== WILDCARD) return await at(options.host);
  server.prependListener('connection', unmapAddress).prependListener('secureConnection', unmapAddress);
  // If the cause is not IPv6, the second attempt reports it.
  await at('::').catch(() => at(WILDCARD));
}

/** A socket for both families reports an IPv4 peer as `::ffff:10.1.0.7`, which searches of the audit log would miss. */
function unmapAddress(socket: Socket): void {
  const address = socket.remoteAddress;
  if (address?.startsWith(MAPPED))
    Object.defineProperties(socket, {
      remoteAddress: { value: address.slice(MAPPED.length) },
      remoteFamily: { value: 'IPv4' },
    });
}
