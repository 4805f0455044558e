import { Refused } from '../service/problems.ts';

/**
 * Who makes a request, and what they may do. Rights are of buckets: `read` values, `write` and delete them, `list` keys, `admin`: change the
 * properties of the bucket and see how its answers come about. None includes another.
 */
export const RIGHTS = ['read', 'write', 'list', 'admin'] as const;
export type Right = (typeof RIGHTS)[number];

export interface Grant {
  /** Names of buckets; with a `*` at the end, all that begin so. */
  readonly buckets: readonly string[];
  readonly may: readonly Right[];
}

/** What the names of those begin with whom an issuer vouches for; those of tokens do not, so nobody is taken for somebody else. */
export const SUBJECT = 'jwt:';

export class Principal {
  /** Of a token, or the subject that an issuer vouches for: idempotency keys are of one principal. */
  readonly name: string;
  private readonly grants: readonly Grant[];

  constructor(name: string, grants: readonly Grant[]) {
    this.name = name;
    this.grants = grants;
  }

  may(right: Right, bucket: string): boolean {
    return this.grants.some(
      ({ buckets, may }) => may.includes(right) && buckets.some((pattern) => covers(pattern, bucket)),
    );
  }

  /** Throws Refused, before anything is looked up: whether something is there makes no difference. */
  demand(right: Right, bucket: string): void {
    if (!this.may(right, bucket)) throw forbidden(`${right} this bucket`);
  }

  /** Of what is of no bucket: members and what they hold, hints, backups. */
  demandOperator(): void {
    const isOperator = this.grants.some(({ buckets, may }) => may.includes('admin') && buckets.includes('*'));
    if (!isOperator)
      throw forbidden('look into the cluster, or change it: that takes "admin" of all buckets');
  }
}

/** While there are no credentials (`--insecure-dev`). */
export const ANYBODY = new Principal('anonymous', [{ buckets: ['*'], may: RIGHTS }]);

function covers(pattern: string, bucket: string): boolean {
  return pattern.endsWith('*') ? bucket.startsWith(pattern.slice(0, -1)) : pattern === bucket;
}

function forbidden(what: string): Refused {
  return new Refused({ code: 'forbidden', detail: `Your credentials are valid and do not let you ${what}.` });
}
