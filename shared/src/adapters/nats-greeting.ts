import { createConnection, isIP, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';

export interface Endpoint {
  readonly host: string;
  readonly port: number;
}

/** In PEM. */
export interface Certificates {
  readonly ca?: string;
  readonly cert?: string;
  readonly key?: string;
}

/** An ordinary server greets at once, and would log an error for a TLS handshake that comes before its greeting. */
const HANDSHAKE_AFTER_MS = 200;

/**
 * Waits for the server's greeting on a throwaway socket. The NATS client would leak one socket per attempt on a hung
 * server. A server with `handshake_first` greets only inside TLS, so with `tls` a silent server is also tried that way.
 */
export async function awaitGreeting(
  { host, port }: Endpoint,
  tls: Certificates | undefined,
  withinMs: number,
): Promise<{ readonly handshakeFirst: boolean }> {
  const { promise, resolve, reject } = Promise.withResolvers<{ readonly handshakeFirst: boolean }>();
  let hint = tls === undefined ? '; a server with handshake_first needs a tls:// address' : '';
  const plain = createConnection({ host, port })
    .on('data', () => resolve({ handshakeFirst: false }))
    .on('error', reject)
    .on('close', () => reject(new Error(`${host}:${port} closed the connection before its greeting`)));
  let secure: Socket | undefined;
  const shakeHands = () => {
    try {
      secure = connectTls({ host, port, ...tls, ...(isIP(host) === 0 && { servername: host }) })
        .on('data', () => resolve({ handshakeFirst: true }))
        .on('error', ({ message }: Error) => (hint = `, and a TLS handshake failed: ${message}`));
    } catch (error) {
      // A certificate or key is malformed.
      reject(error);
    }
  };
  // These timers also keep a starting process alive.
  const timers = [
    setTimeout(
      () => reject(new Error(`${host}:${port} sent no greeting within ${withinMs} ms${hint}`)),
      withinMs,
    ),
    tls && setTimeout(shakeHands, HANDSHAKE_AFTER_MS),
  ];
  try {
    return await promise;
  } finally {
    for (const timer of timers) clearTimeout(timer);
    plain.destroy();
    secure?.destroy();
  }
}
