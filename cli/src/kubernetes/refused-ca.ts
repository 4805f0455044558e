import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { shellWord } from '../output/shell.ts';
import { sayWarning } from '../output/terminal.ts';
import { readText } from './files.ts';
import { progressIn } from './rotation/progress.ts';
import { SecretsFolder } from './secrets-folder.ts';

/** The name constraint 127.0.0.1/32 in DER, which 0.2.0 gave to its CAs. */
const ADDRESS_CONSTRAINT = Buffer.from('300a87087f000001ffffffff', 'hex');

/** Looks at the first certificate of a bundle, which is the one that signs. */
export function isRefusedByBoringSsl(pem: string): boolean {
  const base64 = /-----BEGIN CERTIFICATE-----([^-]+)/.exec(pem)?.[1] ?? '';
  return Buffer.from(base64, 'base64').includes(ADDRESS_CONSTRAINT);
}

/** Tells the owner of an overlay with such a CA what to do, unless a rotation is about to replace it. */
export function warnOfRefusedCa(directory: string): void {
  const path = join(directory, 'secrets/ca.crt');
  // "upgrade" also works in a clone without the secrets.
  if (!existsSync(path) || !isRefusedByBoringSsl(readText(path))) return;
  const progress = progressIn(new SecretsFolder(directory));
  if (progress?.what === 'ca' && progress.step === 1) return;
  const advice = progress === undefined ? 'Replace it' : 'Finish the rotation, and then replace the CA';
  sayWarning(
    `Envoy, Gateways built on it, and Bun 1.3 refuse the CA in ${path} ("unsupported name constraint type"). ` +
      `Other clients are not affected. ${advice} while the cluster serves: circlet kubernetes rotate ${shellWord(directory)} ca`,
  );
}
