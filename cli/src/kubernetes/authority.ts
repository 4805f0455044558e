// @peculiar/x509 needs this polyfill first.
import 'reflect-metadata';
import {
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  randomBytes,
  type webcrypto,
} from 'node:crypto';
import { isIP } from 'node:net';
import * as x509 from '@peculiar/x509';
import { type Certificate, CERTIFICATE_DAYS } from './certificates.ts';

/** A private certificate authority, in PEM. */
export interface Authority {
  readonly certificate: string;
  readonly key: string;
}

const ALGORITHM = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' };
const AUTHORITY_DAYS = 20 * 365;
const DAY_MS = 86_400_000;
const USAGES = {
  'server auth': x509.ExtendedKeyUsage.serverAuth,
  'client auth': x509.ExtendedKeyUsage.clientAuth,
};

export function newKey(): string {
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: ALGORITHM.namedCurve });
  return privateKey.export({ type: 'pkcs8', format: 'pem' });
}

/** With `names`, the authority can sign no other DNS name, so that its key cannot impersonate other sites. */
export async function newAuthority(namespace: string, names?: readonly string[]): Promise<Authority> {
  const key = newKey();
  // During a rotation clients trust two CAs, and some look an issuer up by its name alone.
  const name = `O=Circlet CA, OU=${namespace}, CN=Circlet CA ${randomBytes(4).toString('hex')}`;
  const certificate = await x509.X509CertificateGenerator.create({
    subject: name,
    issuer: name,
    ...validity(AUTHORITY_DAYS),
    publicKey: publicKeyOf(key),
    signingKey: await signingKeyOf(key),
    signingAlgorithm: ALGORITHM,
    extensions: [
      new x509.BasicConstraintsExtension(true, 0, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign | x509.KeyUsageFlags.cRLSign, true),
      await x509.SubjectKeyIdentifierExtension.create(publicKeyOf(key)),
      ...(names === undefined ? [] : [nameConstraints(names)]),
    ],
  });
  return { certificate: `${certificate.toString('pem')}\n`, key };
}

/** Returns a certificate for `key` in PEM. It expires no later than the authority's. */
export async function issue(
  authority: Authority,
  { secret, names, usages }: Certificate,
  key: string,
): Promise<string> {
  const issuer = new x509.X509Certificate(authority.certificate);
  const { notBefore, notAfter } = validity(CERTIFICATE_DAYS);
  const certificate = await x509.X509CertificateGenerator.create({
    subject: `CN=${secret}`,
    issuer: issuer.subjectName,
    notBefore,
    notAfter: notAfter < issuer.notAfter ? notAfter : issuer.notAfter,
    publicKey: publicKeyOf(key),
    signingKey: await signingKeyOf(authority.key),
    signingAlgorithm: ALGORITHM,
    extensions: [
      new x509.BasicConstraintsExtension(false, undefined, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
      new x509.ExtendedKeyUsageExtension(usages.map((usage) => USAGES[usage])),
      new x509.SubjectAlternativeNameExtension(
        names.map((value) => ({ type: isIP(value) === 0 ? 'dns' : 'ip', value })),
      ),
      await x509.AuthorityKeyIdentifierExtension.create(issuer.publicKey),
    ],
  });
  return `${certificate.toString('pem')}\n`;
}

/**
 * RFC 5280, 4.2.1.10. It is not critical, so clients that lack it still connect. It leaves addresses unconstrained,
 * because BoringSSL, as in Envoy, refuses a CA with such a constraint.
 */
function nameConstraints(names: readonly string[]): x509.Extension {
  const [SEQUENCE, PERMITTED, DNS_NAME] = [0x30, 0xa0, 0x82];
  const subtrees = names
    .filter((name) => isIP(name) === 0)
    .flatMap((name) => der(SEQUENCE, der(DNS_NAME, [...Buffer.from(name)])));
  return new x509.Extension('2.5.29.30', false, Uint8Array.from(der(SEQUENCE, der(PERMITTED, subtrees))));
}

function der(tag: number, content: readonly number[]): number[] {
  const { length } = content;
  const digits = length < 256 ? [length] : [length >> 8, length & 255];
  return [tag, ...(length < 128 ? [] : [0x80 + digits.length]), ...digits, ...content];
}

/** Begins a day ago, because the cluster's clocks may be behind this machine's. */
function validity(days: number): { notBefore: Date; notAfter: Date } {
  return { notBefore: new Date(Date.now() - DAY_MS), notAfter: new Date(Date.now() + days * DAY_MS) };
}

function publicKeyOf(key: string): x509.PublicKey {
  return new x509.PublicKey(createPublicKey(key).export({ type: 'spki', format: 'pem' }));
}

function signingKeyOf(key: string): Promise<webcrypto.CryptoKey> {
  const pkcs8 = createPrivateKey(key).export({ type: 'pkcs8', format: 'der' });
  return crypto.subtle.importKey('pkcs8', pkcs8, ALGORITHM, false, ['sign']);
}
