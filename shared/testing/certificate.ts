import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';

/**
 * Creates a self-signed certificate, by default for localhost, as `ca.crt` and `key` in the folder, and returns it in
 * PEM.
 */
export function selfSigned(folder: string, days = 30, names = 'IP:127.0.0.1,DNS:localhost') {
  const [certFile, keyFile] = [join(folder, 'ca.crt'), join(folder, 'key')];
  const subject = ['-subj', '/CN=test', '-addext', `subjectAltName=${names}`];
  // The kind of key that `circlet kubernetes init` creates.
  const newKey = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-nodes'];
  const files = ['-days', `${days}`, '-keyout', keyFile, '-out', certFile];
  execFileSync('openssl', ['req', '-x509', ...newKey, ...files, ...subject], {
    stdio: 'ignore',
  });
  return { certFile, keyFile, cert: readFileSync(certFile, 'utf8'), key: readFileSync(keyFile, 'utf8') };
}
