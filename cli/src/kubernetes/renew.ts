import { createPrivateKey, X509Certificate } from 'node:crypto';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { EXIT } from '../output/exit-codes.ts';
import { Failure, usageFailure } from '../output/failure.ts';
import { writeOutputFile } from '../output/output-file.ts';
import { shellWord } from '../output/shell.ts';
import { say, sayWarning } from '../output/terminal.ts';
import { issue } from './authority.ts';
import { INGRESS_SECRET, ingressCertificate, innerCertificates } from './certificates.ts';
import { parseHost } from './choices.ts';
import { readText } from './files.ts';

interface Pair {
  readonly certificate: X509Certificate;
  readonly key: string;
}

/**
 * `circlet kubernetes renew`: issues an overlay's certificates again, and returns the next commands. The keys
 * stay, so that a renewal that stops halfway leaves every pair usable.
 */
export async function renewCertificates(directory: string, newHost: string | undefined): Promise<string[]> {
  const host = newHost === undefined ? undefined : parseHost(newHost);
  const namespace = namespaceOf(join(directory, 'kustomization.yaml'));
  const stem = (name: string): string => join(directory, 'secrets', name);
  const ca = pairAt(stem('ca'));
  if (existsSync(join(directory, 'certificates.yaml')) && !existsSync(`${stem('circlet-https')}.crt`))
    throw new Failure(`cert-manager renews the certificates of ${directory}.`, EXIT.failure);
  if (ca.certificate.validToDate.getTime() < Date.now())
    throw new Failure(`${stem('ca')}.crt expired on ${dayOf(ca.certificate)}.`, EXIT.failure);

  const certificates = innerCertificates(namespace);
  if (existsSync(`${stem(INGRESS_SECRET)}.crt`)) {
    const names = pairAt(stem(INGRESS_SECRET)).certificate.subjectAltName ?? '';
    certificates.push(ingressCertificate(host ?? names.replace(/^DNS:/, '')));
  } else if (host !== undefined)
    throw usageFailure(`--host does not apply: ${directory} has no ${INGRESS_SECRET}.crt.`);

  const authority = { certificate: ca.certificate.toString(), key: ca.key };
  // Every pair is checked before one is written.
  const pairs = certificates.map((wanted) => ({ wanted, pair: pairAt(stem(wanted.secret)) }));
  const isForeign = ({ certificate }: Pair): boolean => !certificate.verify(ca.certificate.publicKey);
  // Pods trust only ca.crt, but the Ingress may have a public certificate.
  const stray = pairs.find(({ wanted, pair }) => wanted.secret !== INGRESS_SECRET && isForeign(pair));
  if (stray !== undefined)
    throw new Failure(`${stem('ca')}.crt did not issue ${stem(stray.wanted.secret)}.crt.`, EXIT.failure);
  for (const { wanted, pair } of pairs) {
    const path = `${stem(wanted.secret)}.crt`;
    if (isForeign(pair)) {
      sayWarning(`${path} is unchanged, because another CA issued it.`);
      continue;
    }
    const renewed = await issue(authority, wanted, pair.key);
    await writeOutputFile(path, renewed);
    say(`${path} is valid until ${dayOf(new X509Certificate(renewed))}.`);
  }
  say('After this command, the pods reload their certificates within two minutes:');
  return [`kubectl apply -k ${shellWord(directory)}`];
}

function namespaceOf(file: string): string {
  const namespace = /^namespace: +["']?([a-z0-9-]+)/m.exec(readText(file))?.[1];
  if (namespace === undefined) throw new Failure(`${file} names no namespace.`, EXIT.failure);
  return namespace;
}

function pairAt(stem: string): Pair {
  const [text, key] = [readText(`${stem}.crt`), readText(`${stem}.key`)];
  try {
    const certificate = new X509Certificate(text);
    if (!certificate.checkPrivateKey(createPrivateKey(key))) throw new Error('they do not match');
    return { certificate, key };
  } catch (error) {
    const why = error instanceof Error ? error.message : String(error);
    throw new Failure(`${stem}.crt and ${stem}.key are not a certificate and its key: ${why}.`, EXIT.failure);
  }
}

function dayOf({ validToDate }: X509Certificate): string {
  return validToDate.toISOString().slice(0, 10);
}
