import type { Choices } from './choices.ts';
import { NATS_SERVERS } from './secrets.ts';

export type Usage = 'server auth' | 'client auth';

/** A certificate that the overlay needs. Its files are named after its Secret. */
export interface Certificate {
  readonly secret: string;
  /** DNS names and IP addresses. */
  readonly names: readonly string[];
  readonly usages: readonly Usage[];
}

/** Apple's systems refuse a server certificate that is valid for more than 825 days. */
export const CERTIFICATE_DAYS = 730;
export const INGRESS_SECRET = 'circlet-tls';
export const INGRESS_FILES = [`${INGRESS_SECRET}.crt`, `${INGRESS_SECRET}.key`] as const;

/** The certificates inside the cluster. */
export function innerCertificates(namespace: string): Certificate[] {
  const services = ['circlet', 'circlet-admin'].flatMap((name) =>
    ['', `.${namespace}`, `.${namespace}.svc`, `.${namespace}.svc.cluster.local`].map((rest) => name + rest),
  );
  return [
    // The loopback names are for "kubectl port-forward".
    { secret: 'circlet-https', names: [...services, 'localhost', '127.0.0.1'], usages: ['server auth'] },
    // A NATS server is a client of the others. Node rejects the wildcard *.nats.
    { secret: 'circlet-nats-tls', names: NATS_SERVERS, usages: ['server auth', 'client auth'] },
    { secret: 'circlet-nats-client-tls', names: ['circlet-nats-client'], usages: ['client auth'] },
  ];
}

export function ingressCertificate(host: string): Certificate {
  return { secret: INGRESS_SECRET, names: [host], usages: ['server auth'] };
}

export function certificatesFor({ namespace, ingress }: Choices): Certificate[] {
  // A Gateway's listener has its own certificate.
  const hasIngress = ingress.kind === 'traefik' || ingress.kind === 'nginx';
  return [...innerCertificates(namespace), ...(hasIngress ? [ingressCertificate(ingress.host)] : [])];
}

/** Returns all names that the CA of these certificates will ever sign, or undefined if "renew --host" can add one. */
export function fixedNames(certificates: readonly Certificate[]): string[] | undefined {
  if (certificates.some(({ secret }) => secret === INGRESS_SECRET)) return undefined;
  return certificates.flatMap(({ names }) => names);
}
