import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { type CryptoKey, exportJWK, generateKeyPair, type JWK, type JWTPayload, SignJWT } from 'jose';
import { onTestFinished } from 'vitest';

export interface SigningKey {
  readonly privateKey: CryptoKey;
  readonly jwk: JWK & { readonly kid: string };
}

/** Generates an RS256 key without `alg` in its JWK, as Entra publishes its keys. */
export async function signingKey(kid: string): Promise<SigningKey> {
  const { privateKey, publicKey } = await generateKeyPair('RS256');
  return { privateKey, jwk: { ...(await exportJWK(publicKey)), kid, use: 'sig' } };
}

export function signed({ privateKey, jwk }: SigningKey, claims: JWTPayload): Promise<string> {
  const exp = Math.floor(Date.now() / 1000) + 3_600;
  return new SignJWT({ sub: 'ann', aud: 'circlet', exp, ...claims })
    .setProtectedHeader({ alg: 'RS256', typ: 'JWT', kid: jwk.kid })
    .sign(privateKey);
}

export interface MockProvider {
  readonly origin: string;
  /** The issuer in the discovery document. */
  issuer: string;
  keys: readonly SigningKey[];
  /** Overrides the response for a path, unless it returns undefined. */
  override: (path: string) => { readonly status: number; readonly body?: string } | undefined;
  /** Responses wait for this. */
  gate: Promise<void>;
  /** The paths that were requested. */
  readonly requests: string[];
}

/**
 * Starts an OpenID Connect provider on loopback until the test ends. Its issuer is its origin plus `path`.
 */
export async function mockProvider(key: SigningKey, path = ''): Promise<MockProvider> {
  const server = createServer(({ url = '' }, response) => {
    provider.requests.push(url);
    const documents: Record<string, object> = {
      '/keys': { keys: provider.keys.map(({ jwk }) => jwk) },
      [`${path.replace(/\/$/, '')}/.well-known/openid-configuration`]: {
        issuer: provider.issuer,
        jwks_uri: `${origin}/keys`,
      },
    };
    const usual = url in documents ? { status: 200, body: JSON.stringify(documents[url]) } : { status: 404 };
    const { status, body } = provider.override(url) ?? usual;
    void provider.gate.then(() => response.writeHead(status).end(body));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => {
    server.close();
    server.closeAllConnections();
  });
  const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const provider: MockProvider = {
    origin,
    issuer: origin + path,
    keys: [key],
    override: () => undefined,
    gate: Promise.resolve(),
    requests: [],
  };
  return provider;
}
