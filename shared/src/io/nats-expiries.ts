import type { DetailedPeerCertificate, TLSSocket } from 'node:tls';
import { requiresTls } from '../config/cluster-options.ts';
import { fileText } from './bounded-text.ts';
import { type CredentialExpiry, expiryOf } from './certificate-expiry.ts';
import { connectTo, DIAL_MS, nameOf, type NatsOptions } from './nats-dial.ts';
import { socketOf } from './nats-socket.ts';

const CHECK_EVERY_MS = 300_000;

/**
 * Follows the expiry of this process's certificate for NATS, and of the certificates and CAs of `options.servers`.
 * Each check connects anew, because an open connection keeps showing a certificate that has been renewed.
 */
export function watchNatsExpiries(options: NatsOptions): () => CredentialExpiry[] {
  const { certFile, caFile } = options.credentials ?? {};
  const checks = options.servers
    .filter((server) => requiresTls(server) || (certFile ?? caFile) !== undefined)
    .map((server) => () => presentedBy(server, options));
  if (certFile !== undefined)
    checks.push(async () => [
      { kind: 'certificate', name: 'NATS client', atMs: expiryOf(fileText(certFile)) },
    ]);
  const known: CredentialExpiry[][] = [];
  const checkAll = (): void => {
    for (const [i, check] of checks.entries())
      check().then(
        (found) => (known[i] = found),
        // The last result stays, since an expired certificate is one cause of the failure.
        (error: unknown) =>
          options.log?.({ level: 'info', event: 'expiry_unchecked', fields: { reason: String(error) } }),
      );
  };
  checkAll();
  setInterval(checkAll, CHECK_EVERY_MS).unref();
  return () => known.flat();
}

async function presentedBy(server: string, options: NatsOptions): Promise<CredentialExpiry[]> {
  const connection = await connectTo(server, options, DIAL_MS);
  try {
    // Only the CAs in the chain count: a bundle may hold others, which have long expired. A root is its own issuer.
    const chain = new Set<DetailedPeerCertificate>();
    let link = (socketOf(connection) as TLSSocket | undefined)?.getPeerCertificate(true);
    for (; link?.valid_to !== undefined && !chain.has(link); link = link.issuerCertificate) chain.add(link);
    const [own, ...issuers] = Array.from(chain, (each) => Date.parse(each.valid_to));
    const name = `NATS server ${nameOf(server)}`;
    if (own === undefined) throw new Error(`the ${name} showed no certificate`);
    const certificate: CredentialExpiry = { kind: 'certificate', name, atMs: own };
    return issuers.length === 0
      ? [certificate]
      : [certificate, { kind: 'ca', name, atMs: Math.min(...issuers) }];
  } finally {
    await connection.close();
  }
}
