import { expiryOf } from '@circlet/shared/io/certificate-expiry.ts';
import { EXIT } from '../output/exit-codes.ts';
import { Failure } from '../output/failure.ts';
import { formatTable } from '../output/table.ts';
import { sayWarning, writeData, writeJson } from '../output/terminal.ts';
import type { TokenEntry } from '../support/new-token.ts';
import type { Format } from '../support/settings.ts';
import { openSecrets } from './open-secrets.ts';
import { whyNoPem } from './pem.ts';
import { warnOfSkippedIngress } from './renew.ts';
import { progressIn, unfinished } from './rotation/progress.ts';
import type { SecretStore } from './secret-store.ts';
import { applicationOf, formatGrants, tokensIn } from './tokens.ts';

interface Credential {
  readonly kind: 'token' | 'certificate';
  readonly name: string;
  readonly expiresAt: string | null;
  readonly namespace?: string | undefined;
  readonly grants?: TokenEntry['grants'];
}

/** `circlet kubernetes credentials`: lists a cluster's tokens and certificates, without their secrets. */
export async function listCredentials(directory: string, format: Format): Promise<void> {
  const store = openSecrets(directory);
  const credentials = [
    ...tokensIn(store).map(
      ({ name, grants, expiresAt }): Credential => ({
        kind: 'token',
        name,
        expiresAt: expiresAt ?? null,
        namespace: applicationOf(store, name)?.secret.metadata.namespace,
        grants,
      }),
    ),
    ...store
      .list('')
      .filter((name) => name.endsWith('.crt'))
      .map((name) => certificateIn(store, name)),
  ];
  if (format === 'json') await writeJson({ credentials });
  else
    await writeData(
      formatTable<Credential>(
        [
          { title: 'KIND', value: ({ kind }) => kind },
          { title: 'NAME', value: ({ name }) => name },
          { title: 'EXPIRES', value: ({ expiresAt }) => dayOf(expiresAt) },
          { title: 'NAMESPACE', value: ({ namespace }) => namespace ?? '-' },
          {
            title: 'RIGHTS',
            value: ({ grants }) => (grants === undefined ? '-' : formatGrants(grants)),
          },
        ],
        credentials,
      ),
    );
  const progress = progressIn(store);
  if (progress === undefined) warnOfSkippedIngress(store);
  else sayWarning(unfinished(store, progress));
}

function certificateIn(store: SecretStore, name: string): Credential {
  const text = store.read(name);
  try {
    return { kind: 'certificate', name, expiresAt: new Date(expiryOf(text)).toISOString() };
  } catch (cause) {
    const why = whyNoPem('certificate', text);
    throw new Failure(`cannot read the certificate in ${store.path(name)}: ${why}.`, EXIT.failure, { cause });
  }
}

function dayOf(expiresAt: string | null): string {
  if (expiresAt === null) return 'never';
  return expiresAt.slice(0, 10) + (Date.parse(expiresAt) <= Date.now() ? ' (expired)' : '');
}
