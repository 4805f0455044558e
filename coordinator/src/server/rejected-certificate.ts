import type { Server } from 'node:http';
import type { Socket } from 'node:net';

/** More than an alert or a request to retry, and less than any handshake that holds a certificate. */
const CERTIFICATE_BYTES_MIN = 300;

const peerOf = ({ remoteAddress, remotePort }: Socket): string => `${remoteAddress} ${remotePort}`;

/**
 * Reports each client that receives the certificate and then abandons the handshake. The error does not tell: a
 * Node client that distrusts the certificate just hangs up, as a port scanner or a TCP probe does.
 */
export function onRejectedCertificate(server: Server, report: (address: string | undefined) => void): void {
  const unfinished = new Set<string>();
  server.on('connection', (socket: Socket) => {
    // A closed socket no longer knows its peer.
    const [peer, address] = [peerOf(socket), socket.remoteAddress];
    unfinished.add(peer);
    socket.once('close', () => {
      if (unfinished.delete(peer) && socket.bytesWritten >= CERTIFICATE_BYTES_MIN) report(address);
    });
  });
  server.on('secureConnection', (socket: Socket) => unfinished.delete(peerOf(socket)));
}
