import { createPrivateKey, X509Certificate } from 'node:crypto';
import { createSecureContext } from 'node:tls';
import { type CredentialExpiry, expiryOf } from '@circlet/shared/io/certificate-expiry.ts';
import type { LogEvent } from '@circlet/shared/host/machine.ts';
import { must } from '@circlet/shared/assert.ts';
import { watchFiles } from '../node/watch-files.ts';

/** A certificate chain and its key, in PEM. */
export interface Pem {
  readonly cert: string;
  readonly key: string;
}

/** The certificate of the HTTP listeners, which follows its files. Open connections keep the one they began with. */
export class Certificate {
  readonly close: () => void;
  expiries: readonly CredentialExpiry[] = [];
  private pem: Pem | undefined;
  private readonly listeners: ((pem: Pem) => void)[] = [];

  /** Throws if the files cannot be read, or do not belong together. */
  constructor(certFile: string, keyFile: string, log: (event: LogEvent) => void) {
    const watch = watchFiles([certFile, keyFile], {
      adopt: ([cert = '', key = '']) => {
        // TLS takes an empty file for no certificate, and would then fail every handshake.
        if (cert.trim() === '' || key.trim() === '') throw new Error('the certificate or its key is empty');
        createSecureContext({ cert, key });
        // Deno does not compare them, and Node only if they are of the same algorithm.
        if (!new X509Certificate(cert).checkPrivateKey(createPrivateKey(key)))
          throw new Error('the key is not that of the certificate');
        const atMs = expiryOf(cert);
        for (const listener of this.listeners) listener({ cert, key });
        // Only now, because the alert must be about the certificate that clients get.
        this.expiries = [{ kind: 'certificate', name: 'HTTPS', atMs }];
        this.pem = { cert, key };
      },
      adopted: () => log({ level: 'info', event: 'certificate_changed' }),
      refused: (reason) => log({ level: 'alarm', event: 'certificate_unusable', fields: { reason } }),
    });
    this.close = () => watch.close();
  }

  get current(): Pem {
    return must(this.pem, 'the constructor has read the files');
  }

  onChange(listener: (pem: Pem) => void): void {
    this.listeners.push(listener);
  }
}
