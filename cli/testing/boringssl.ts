import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { findProgram } from '../../tools/scripts/ensure-programs.ts';
import { savedSecrets } from './overlay.ts';

/** Bun 1.3 verifies certificates with a BoringSSL as strict as Envoy's. Later versions, and workerd, accept more. */
export const BUN: string | undefined = findProgram('bun-1.3.11');

/** Serves an overlay's HTTPS certificate on loopback, and connects with Bun. Returns "ok" or the error's code. */
export async function boringSslHandshake(overlay: string): Promise<string> {
  const path = (name: string): string => join(overlay, 'secrets', name);
  const secrets = savedSecrets(overlay);
  const pair = { cert: secrets['circlet-https.crt'], key: secrets['circlet-https.key'] };
  await using server = createServer(pair, (_request, response) => response.end());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const script = `await fetch('${url}').then(() => 'ok', ({ code }) => code).then(console.log)`;
  const env = { NODE_EXTRA_CA_CERTS: path('ca.crt'), DO_NOT_TRACK: '1' };
  const { stdout } = await promisify(execFile)(BUN as string, ['--no-install', '-e', script], { env });
  return stdout.trim();
}
