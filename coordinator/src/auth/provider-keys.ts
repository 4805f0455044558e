import { JsonFault, parseJsonText } from '@circlet/shared/api/json-text.ts';
import type { LogEvent } from '@circlet/shared/host/machine.ts';
import { streamText, TooLarge } from '@circlet/shared/io/bounded-text.ts';
import { createLocalJWKSet, type JSONWebKeySet, type JWTVerifyGetKey } from 'jose';
import { createReadStream, sleep } from '../node/builtins.ts';
import { URL_START } from './url-start.ts';

export interface ProviderOptions {
  readonly issuer: string;
  /** File or URL of the key set. Empty: the provider's discovery document names it. */
  readonly jwks?: string;
  readonly log: (event: LogEvent) => void;
  /** Default {@link FETCH_GAP_MS}. */
  readonly fetchGapMs?: number;
}

export interface KeySet {
  readonly find: JWTVerifyGetKey;
  /** What `iss` may be: the configured issuer, and the provider's own spelling of it. */
  readonly issuers: readonly string[];
  readonly fetchedAtMs: number;
}

/** The minimum time between two fetches, however many tokens name unknown keys. */
export const FETCH_GAP_MS = 2_000;
/** Keys are fetched again after this long, so that a withdrawn one stops working. */
export const FRESH_MS = 5 * 60_000;
/** Keys stay valid for this long while the provider is unreachable. */
const KEYS_MS = 24 * 3_600_000;
const FETCH_MS_MAX = 5_000;
/** Tokens wait this long for a renewal. Then the cached keys decide, while the fetch goes on. */
const RENEWAL_WAIT_MS = 200;

/**
 * Caches the signing keys of an OpenID Connect provider: fetched on first use, and kept through its outages.
 */
export class ProviderKeys {
  private readonly options: ProviderOptions;
  private keys: KeySet | undefined;
  private location: Location | undefined;
  private fetching: Promise<KeySet | undefined> | undefined;
  private renewal: Promise<unknown> | undefined;
  private renewAtMs = 0;
  private last = { endedMs: Number.NEGATIVE_INFINITY, hasFailed: false };

  constructor(options: ProviderOptions) {
    this.options = options;
  }

  /** Undefined when the provider is unreachable and no keys are cached. */
  async current(): Promise<KeySet | undefined> {
    if (this.keys === undefined || Date.now() - this.keys.fetchedAtMs > KEYS_MS) return await this.refetch();
    if (Date.now() >= this.renewAtMs) {
      this.renewAtMs = Date.now() + FRESH_MS;
      this.renewal = Promise.race([this.refetch(), sleep(RENEWAL_WAIT_MS)]);
    }
    await this.renewal;
    return this.keys;
  }

  /**
   * Fetches the current keys, or returns undefined if the provider is unreachable. Concurrent callers share
   * one fetch.
   */
  refetch(): Promise<KeySet | undefined> {
    return (this.fetching ??= this.fetchAfterGap().finally(() => {
      this.fetching = undefined;
    }));
  }

  private async fetchAfterGap(): Promise<KeySet | undefined> {
    const { log, fetchGapMs = FETCH_GAP_MS } = this.options;
    const waitMs = this.last.endedMs + fetchGapMs - performance.now();
    if (waitMs > 0) {
      if (this.last.hasFailed) return undefined;
      await sleep(waitMs);
    }
    try {
      const { jwks, issuers } = (this.location ??= await locate(this.options));
      const find = createLocalJWKSet((await readJson(jwks)) as JSONWebKeySet);
      this.keys = { find, issuers, fetchedAtMs: Date.now() };
      this.renewAtMs = Date.now() + FRESH_MS;
      this.last = { endedMs: performance.now(), hasFailed: false };
      return this.keys;
    } catch (error) {
      this.last = { endedMs: performance.now(), hasFailed: true };
      log({ level: 'warn', event: 'issuer_unreachable', fields: { reason: reasonOf(error) } });
      return undefined;
    }
  }
}

interface Location {
  readonly jwks: string;
  readonly issuers: readonly string[];
}

const withoutSlash = (url: string) => url.replace(/\/$/, '');

async function locate({ issuer, jwks = '', log }: ProviderOptions): Promise<Location> {
  if (jwks !== '') return { jwks, issuers: [issuer] };
  const base = withoutSlash(issuer);
  const document = (await readJson(`${base}/.well-known/openid-configuration`)) as {
    readonly issuer?: unknown;
    readonly jwks_uri?: unknown;
  } | null;
  const { issuer: published, jwks_uri: url } = document ?? {};
  if (typeof url !== 'string' || !(base.startsWith('https:') ? /^https:\/\// : URL_START).test(url))
    throw new Error('the discovery document names no jwks_uri in https');
  if (typeof published !== 'string') return { jwks: url, issuers: [issuer] };
  if (withoutSlash(published) === base) return { jwks: url, issuers: [...new Set([issuer, published])] };
  log({ level: 'warn', event: 'issuer_mismatch', fields: { configured: issuer, published } });
  return { jwks: url, issuers: [issuer] };
}

async function readJson(source: string): Promise<unknown> {
  try {
    return parseJsonText(
      await streamText(URL_START.test(source) ? await download(source) : createReadStream(source)),
    );
  } catch (error) {
    if (error instanceof TooLarge) throw new Error(`${source} is unusable`, { cause: error });
    if (error instanceof JsonFault)
      throw new Error(`${source} is not JSON: ${error.message}`, { cause: error });
    throw error;
  }
}

async function download(url: string): Promise<AsyncIterable<Uint8Array> | []> {
  const response = await fetch(url, { signal: AbortSignal.timeout(FETCH_MS_MAX), redirect: 'manual' });
  if (response.ok) return response.body ?? [];
  await response.body?.cancel();
  const needsCredentials = response.status === 401 || response.status === 403;
  throw new Error(
    `${url} responded ${response.status}${needsCredentials ? ': give the keys with --oidc-jwks' : ''}`,
  );
}

/** `fetch` says only "fetch failed"; the cause names the refused connection or the unknown certificate. */
function reasonOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  return error.cause instanceof Error ? `${error.message}: ${error.cause.message}` : error.message;
}
