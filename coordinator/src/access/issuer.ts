import type { Notice } from '@circlet/shared/machine.ts';
import { createRemoteJWKSet, customFetch, errors, jwtVerify } from 'jose';
import type { Issuer, Vouched } from './gate.ts';

/** An OpenID Connect provider: its keys are found by its configuration document, and fetched again when it uses a new one. */
export interface OidcOptions {
  readonly issuer: string;
  readonly audience: string;
  /** The claim that lists roles, such as `groups`. */
  readonly rolesClaim: string;
  readonly log: (notice: Notice) => void;
}

const FETCH_MS_MAX = 5_000;
/** A provider that did not answer is not asked again for so long, however many tokens come that it would have to be asked about. */
const AGAIN_MS = 30_000;
/** For so long its keys are good while it is away. */
const KEYS_MS = 24 * 3_600_000;
/** While it is there, a key that it has withdrawn is believed for so long, and so is a token that was checked with it. */
const FRESH_MS = 5 * 60_000;
const CLOCK_SECONDS_OFF = 30;

class Unreachable extends Error {
  override name = 'Unreachable';
}

export class Oidc implements Issuer {
  private readonly options: OidcOptions;
  private keys: Promise<ReturnType<typeof createRemoteJWKSet>> | undefined;
  private againMs = 0;
  private freshUntilMs = 0;
  private reloaded: Promise<void> | undefined;

  constructor(options: OidcOptions) {
    this.options = options;
  }

  async verify(token: string): Promise<Vouched | undefined> {
    const { issuer, audience, rolesClaim } = this.options;
    try {
      const { payload } = await jwtVerify(token, await this.freshKeys(), {
        issuer,
        audience,
        clockTolerance: CLOCK_SECONDS_OFF,
        requiredClaims: ['sub', 'exp'],
      });
      const { sub = '', exp = 0, [rolesClaim]: roles } = payload;
      return {
        subject: sub,
        roles: namesIn(roles, rolesClaim),
        untilMs: Math.min(exp * 1000, Date.now() + FRESH_MS),
      };
    } catch (error) {
      // Whose token is not valid hears no more than that. That the provider cannot be asked has been told to operators.
      if (isExpected(error)) return undefined;
      throw error;
    }
  }

  private async freshKeys(): Promise<ReturnType<typeof createRemoteJWKSet>> {
    const keys = await (this.keys ??= this.discover());
    if (Date.now() >= this.freshUntilMs) {
      this.freshUntilMs = Date.now() + FRESH_MS;
      this.reloaded = keys.reload().catch((error: unknown) => {
        // Those that there are stay good while it is away.
        if (!isExpected(error)) throw error;
      });
    }
    await this.reloaded;
    return keys;
  }

  private async discover(): Promise<ReturnType<typeof createRemoteJWKSet>> {
    try {
      const base = this.options.issuer.replace(/\/$/, '');
      const document = (await this.ask(`${base}/.well-known/openid-configuration`)) as {
        readonly jwks_uri?: unknown;
      } | null;
      const keysAt = document?.jwks_uri;
      if (
        typeof keysAt !== 'string' ||
        !URL.canParse(keysAt) ||
        (base.startsWith('https:') && !keysAt.startsWith('https:'))
      )
        throw this.unreachable('it names no jwks_uri in https');
      return createRemoteJWKSet(new URL(keysAt), {
        cacheMaxAge: KEYS_MS,
        timeoutDuration: FETCH_MS_MAX,
        [customFetch]: async (url) => Response.json(await this.ask(url)),
      });
    } catch (error) {
      this.keys = undefined;
      throw error;
    }
  }

  private async ask(url: string): Promise<unknown> {
    if (performance.now() < this.againMs) throw new Unreachable('asked a moment ago');
    try {
      const answer = await fetch(url, { signal: AbortSignal.timeout(FETCH_MS_MAX), redirect: 'manual' });
      if (answer.ok) return await answer.json();
      throw new Error(`it answers ${answer.status}`);
    } catch (error) {
      throw this.unreachable(error instanceof Error ? error.message : String(error));
    }
  }

  private unreachable(reason: string): Unreachable {
    this.againMs = performance.now() + AGAIN_MS;
    this.options.log({ level: 'warn', event: 'issuer_unreachable', fields: { reason } });
    return new Unreachable(reason);
  }
}

const isExpected = (error: unknown) => error instanceof errors.JOSEError || error instanceof Unreachable;

/** A list of names, or one; `scope` is a string of several. */
function namesIn(claim: unknown, of: string): readonly string[] {
  if (typeof claim === 'string') return of === 'scope' ? claim.split(' ') : [claim];
  return Array.isArray(claim) ? claim.filter((name): name is string => typeof name === 'string') : [];
}
