import { hash } from 'node:crypto';
import { type Access, parseAccess } from '../../coordinator/src/auth/access-file.ts';
import { Authenticator, type Issuer } from '../../coordinator/src/auth/authenticator.ts';
import type { Grant } from '../../coordinator/src/auth/principal.ts';
import { CoordinatorPod } from '@circlet/coordinator/pod.ts';
import { type ApiOptions, serveApi } from '@circlet/coordinator/serve.ts';
import { NO_RECONCILERS } from '@circlet/coordinator/service/buckets/reconcile.ts';
import { embeddedClusterForFile } from '@circlet/cluster/testing/fixtures.ts';
import { MemoryBus } from '@circlet/shared/io/memory-bus.ts';
import { readSecrets } from '@circlet/shared/io/secrets.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import { afterAll, onTestFinished, vi } from 'vitest';
import { PATIENCE } from './browser.ts';

/** The grants of each token. The token named `shop` is `shop-token`. */
export type Tokens = Readonly<Record<string, readonly Grant[]>>;

export interface SecuredCluster {
  /** A coordinator that needs a token. */
  readonly url: string;
  /** A coordinator of the same cluster that needs none, for setting up data. */
  readonly openUrl: string;
  setTokens(tokens: Tokens): void;
  /** Serves the API on another port until the test ends, and returns its URL. The role `shop-role` of an issuer has the grants of `shop`. */
  listen(options: { readonly tls?: ApiOptions['tls']; readonly issuer?: Issuer }): Promise<string>;
}

const log = (): void => undefined;

/** A cluster in this process, for all tests of a file. */
export async function securedClusterForFile(tokens: Tokens): Promise<SecuredCluster> {
  const dataDir = temporaryFolder();
  const bus = new MemoryBus();
  const cluster = await embeddedClusterForFile({ dataDir, bus });
  const secrets = readSecrets(join(dataDir, 'secrets'));
  const pod = new CoordinatorPod({
    name: 'secured',
    cluster: 'local',
    secrets,
    version: 'test',
    transport: bus.connect('local', 'coordinator', 'secured'),
    log,
    requestsMax: 2_000,
    bytesMax: 64 * 1024 * 1024,
    siblingsMax: 1_000,
  });
  const serve = (authenticator: Authenticator, tls?: ApiOptions['tls']) =>
    serveApi({
      pod,
      secrets,
      host: '127.0.0.1',
      port: 0,
      connectionsMax: 256,
      reconcilers: NO_RECONCILERS,
      log,
      authenticator,
      tls,
    });
  const authenticator = authenticatorOf(tokens);
  const api = await serve(authenticator);
  afterAll(async () => {
    await api.close(0);
    pod.stop();
  });
  await vi.waitUntil(
    () => pod.cluster.ring !== undefined && api.health.ready().unusable === undefined,
    PATIENCE,
  );
  return {
    url: `http://127.0.0.1:${api.port}`,
    openUrl: cluster.url,
    setTokens: (given) => authenticator.adopt(accessOf(given)),
    listen: async ({ tls, issuer }) => {
      const other = await serve(authenticatorOf(tokens, issuer), tls);
      onTestFinished(() => other.close(0));
      return `${tls ? 'https' : 'http'}://127.0.0.1:${other.port}`;
    },
  };
}

function authenticatorOf(tokens: Tokens, issuer?: Issuer): Authenticator {
  const authenticator = new Authenticator({
    monotonicMs: () => performance.now(),
    wallClockMs: Date.now,
    issuer,
  });
  authenticator.adopt(accessOf(tokens));
  return authenticator;
}

function accessOf(given: Tokens): Access {
  const entries = Object.entries(given);
  const tokens = entries.map(([name, grants]) => ({
    name,
    sha256: hash('sha256', `${name}-token`, 'hex'),
    grants,
  }));
  const roles = entries.map(([name, grants]) => ({ name: `${name}-role`, grants }));
  return parseAccess(JSON.stringify({ tokens, roles }));
}

export async function signIn(page: Page, token: string): Promise<void> {
  await page.getByLabel('Token', { exact: true }).fill(token);
  await page.keyboard.press('Enter');
}
