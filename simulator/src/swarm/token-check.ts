import { ContextTokens } from '@circlet/coordinator/service/context-token.ts';
import { Refused } from '@circlet/coordinator/service/problems.ts';
import type { Context } from '@circlet/shared/causality/context.ts';
import type { ClientsOptions, Operation, PlanKey } from './operation.ts';

/** Checks that a context token encodes exactly its context and cannot be forged (invariant 13). */
export class TokenCheck {
  private readonly options: Pick<ClientsOptions, 'keys' | 'blame'>;
  private readonly tokens: ContextTokens;

  constructor(options: ClientsOptions) {
    this.options = options;
    const contextKeys = new Map([['k', options.story.world.clusterKey]]);
    this.tokens = new ContextTokens({ clusterId: 'sim', contextKeys, signWith: 'k' });
  }

  /** Returns the context after a round trip through its token. */
  throughToken({ key, name }: PlanKey, context: Context): Context {
    const token = this.tokens.issue(key, context);
    if (token === undefined) return context;
    const accepted = this.tokens.accept(key, token);
    if (this.tokens.issue(key, accepted) !== token)
      this.options.blame('I13', `${name}: a context changed in a round trip through its token`);
    return accepted;
  }

  /**
   * Checks that a token is refused with one bit flipped, and for another key. Returns whether the client had
   * a token and it was refused.
   */
  isRefused({ key, held, step }: Operation): boolean {
    const token = held === undefined ? undefined : this.tokens.issue(key.key, held.context);
    if (token === undefined) return false;
    const bytes = Buffer.from(token, 'base64url');
    const bit = (step.id * 7919) % (8 * bytes.length);
    bytes.writeUInt8(bytes.readUInt8(bit >>> 3) ^ (1 << (bit & 7)), bit >>> 3);
    const isRefused = this.refuses(key, bytes.toString('base64url'), `a context with bit ${bit} changed`);
    const other = this.options.keys.find(({ name }) => name !== key.name);
    if (other !== undefined) this.refuses(other, token, `a context of ${key.name}`);
    return isRefused;
  }

  private refuses({ key, name }: PlanKey, token: string, description: string): boolean {
    try {
      this.tokens.accept(key, token);
    } catch (error) {
      if (error instanceof Refused) return true;
      throw error;
    }
    this.options.blame('I13', `${name}: ${description} was accepted`);
    return false;
  }
}
