/**
 * The rights that a principal can have on a bucket: `read` values, `write` and delete them, `list` keys, and
 * `admin` (change the bucket's properties and use `explain`). No right includes another.
 */
export const RIGHTS = ['read', 'write', 'list', 'admin'] as const;
export type Right = (typeof RIGHTS)[number];

export interface Grant {
  /** Bucket names. A trailing `*` matches any suffix. */
  readonly buckets: readonly string[];
  readonly may: readonly Right[];
}

/**
 * Prefixes the principal name of a JWT subject. Token names may not start with it, so the two never collide.
 */
export const JWT_NAME_PREFIX = 'jwt:';
