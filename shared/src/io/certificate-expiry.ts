import { X509Certificate } from 'node:crypto';

/** When a credential stops working, in milliseconds since the Unix epoch. `name` says whose it is. */
export interface CredentialExpiry {
  readonly kind: 'token' | 'certificate' | 'ca';
  readonly name: string;
  readonly atMs: number;
}

/** Returns the earliest expiry in a chain of PEM certificates. Throws if it holds none. */
export function expiryOf(pem: string): number {
  const chain = pem.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? [pem];
  return Math.min(...chain.map((each) => Date.parse(new X509Certificate(each).validTo)));
}
