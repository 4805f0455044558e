import { type Grant, JWT_NAME_PREFIX, type Right, RIGHTS } from '@circlet/shared/api/rights.ts';
import { ANONYMOUS_CALLER } from '../core/admission/tenant.ts';
import { Refused } from '../service/problems.ts';

export { type Grant, JWT_NAME_PREFIX, type Right, RIGHTS };

/** An authenticated client and its rights. */
export class Principal {
  /** The token's name or the prefixed JWT subject. Idempotency-Keys are scoped to it. */
  readonly name: string;
  readonly grants: readonly Grant[];

  constructor(name: string, grants: readonly Grant[]) {
    this.name = name;
    this.grants = grants;
  }

  get isOperator(): boolean {
    return this.grants.some(({ buckets, may }) => may.includes('admin') && buckets.includes('*'));
  }

  may(right: Right, bucket: string): boolean {
    return this.grants.some(
      ({ buckets, may }) => may.includes(right) && buckets.some((pattern) => covers(pattern, bucket)),
    );
  }

  /**
   * Throws a 403 unless the right is granted. Call it before any lookup, so that the response does not reveal
   * what exists.
   */
  authorize(right: Right, bucket: string): void {
    if (!this.may(right, bucket)) throw forbidden(this.name, `${right} this bucket`);
  }

  /**
   * Throws a 403 unless the principal has `admin` on `*`, which cluster-wide data needs: members, hints and
   * backups.
   */
  authorizeOperator(): void {
    if (!this.isOperator)
      throw forbidden(
        this.name,
        'inspect or change the cluster, which needs the "admin" right on all buckets',
      );
  }
}

/** The principal of every request when authentication is off (`--insecure-dev`). */
export const ANONYMOUS = new Principal(ANONYMOUS_CALLER, [{ buckets: ['*'], may: RIGHTS }]);

/** The principal of a request whose credentials have not been checked. */
export const NOBODY = new Principal('', []);

function covers(pattern: string, bucket: string): boolean {
  return pattern.endsWith('*') ? bucket.startsWith(pattern.slice(0, -1)) : pattern === bucket;
}

function forbidden(caller: string, action: string): Refused {
  return new Refused(
    {
      code: 'forbidden',
      detail: `Your credentials are valid but do not let you ${action}.`,
    },
    caller,
  );
}
