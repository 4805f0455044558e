import { decodeJwt, errors, jwtVerify } from 'jose';
import { isDistributed, rolesIn } from './claims.ts';
import type { Issuer, Authentication } from './authenticator.ts';
import { FETCH_GAP_MS, FRESH_MS, type KeySet, ProviderKeys, type ProviderOptions } from './provider-keys.ts';

export interface OidcOptions extends ProviderOptions {
  readonly audience: string;
  /** The claim that lists roles, such as `groups` or `realm_access.roles`. */
  readonly rolesClaim: string;
}

const CLOCK_TOLERANCE_SECONDS = 30;
const UNAVAILABLE: Authentication = { kind: 'unavailable', retryAfterMs: FETCH_GAP_MS };

/**
 * Verifies the JWTs of an OpenID Connect provider. Each refusal is logged with the failed claim and no token
 * content.
 */
export class Oidc implements Issuer {
  private readonly options: OidcOptions;
  private readonly keys: ProviderKeys;

  constructor(options: OidcOptions) {
    this.options = options;
    this.keys = new ProviderKeys(options);
  }

  async verify(token: string, isRole: (name: string) => boolean): Promise<Authentication> {
    try {
      const { iss = '' } = decodeJwt(token);
      const keys = await this.keys.current();
      if (keys === undefined) return UNAVAILABLE;
      // Check the issuer first: another provider's token also has an unknown key, which would be a misleading
      // reason.
      if (!keys.issuers.includes(iss))
        return this.refuse('invalid', 'iss', 'mismatch', keys.issuers.join(' '));
      return await this.verifyWith(keys, token, isRole).catch(async (error: unknown) => {
        if (!(error instanceof errors.JWKSNoMatchingKey)) throw error;
        const newer = await this.keys.refetch();
        return newer === undefined ? UNAVAILABLE : await this.verifyWith(newer, token, isRole);
      });
    } catch (error) {
      if (!(error instanceof errors.JOSEError)) throw error;
      const [claim, reason] = failedClaimOf(error);
      return this.refuse('invalid', claim, reason, claim === 'aud' ? this.options.audience : undefined);
    }
  }

  private async verifyWith(
    keys: KeySet,
    token: string,
    isRole: (name: string) => boolean,
  ): Promise<Authentication> {
    const { audience, rolesClaim } = this.options;
    const { payload } = await jwtVerify(token, keys.find, {
      issuer: [...keys.issuers],
      audience,
      clockTolerance: CLOCK_TOLERANCE_SECONDS,
      requiredClaims: ['sub', 'exp'],
    });
    const roles = rolesIn(payload, rolesClaim)?.filter(isRole);
    if (roles === undefined)
      return this.refuse(
        'no_role',
        rolesClaim,
        isDistributed(payload, rolesClaim) ? 'distributed' : 'missing',
      );
    if (roles.length === 0) return this.refuse('no_role', rolesClaim, 'no_known_role');
    const { sub: subject = '', exp = 0 } = payload;
    // Keys that await their renewal may include a withdrawn one, so their verdict is soon checked again.
    const forMs = Date.now() - keys.fetchedAtMs < FRESH_MS ? FRESH_MS : FETCH_GAP_MS;
    return { kind: 'valid', subject, roles, untilMs: Math.min(exp * 1000, Date.now() + forMs) };
  }

  private refuse(
    kind: 'invalid' | 'no_role',
    claim: string,
    reason: string,
    expected?: string,
  ): Authentication {
    const fields = { claim, reason, ...(expected === undefined ? {} : { expected }) };
    this.options.log({ level: 'info', event: 'token_refused', fields });
    return { kind };
  }
}

function failedClaimOf(error: errors.JOSEError): readonly [claim: string, reason: string] {
  if (error instanceof errors.JWTExpired) return [error.claim, 'expired'];
  if (error instanceof errors.JWTClaimValidationFailed) {
    if (error.reason !== 'check_failed') return [error.claim, error.reason];
    return [error.claim, error.claim === 'nbf' ? 'not_yet_valid' : 'mismatch'];
  }
  if (error instanceof errors.JWKSNoMatchingKey) return ['kid', 'unknown_key'];
  if (error instanceof errors.JWKSMultipleMatchingKeys) return ['kid', 'ambiguous'];
  if (error instanceof errors.JWSSignatureVerificationFailed) return ['signature', 'mismatch'];
  if (error instanceof errors.JOSENotSupported) return ['alg', 'unsupported'];
  return ['token', 'malformed'];
}
