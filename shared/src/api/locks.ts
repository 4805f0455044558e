import * as z from 'zod';

/** The response of `/v1/locks` to a request that acquires or renews a lock. */
export const lockSchema = z
  .object({
    lease: z.string().describe('Opaque. Send it as `lease` to renew or release the lock.'),
    token: z
      .string()
      .regex(/^\d+$/)
      .describe(
        'The fencing token: every later owner has a higher one. It is a string because it can exceed 2^53.',
      ),
    ttlSeconds: z.int().describe('The length of the lease.'),
    waitedMs: z.int().describe('The lease began at least this long after the request was sent.'),
    value: z.string().optional().describe("The holder's value, if it has set one."),
    short: z
      .literal(true)
      .optional()
      .describe('The lease is shorter than requested. A renewal gives it its whole length.'),
  })
  .meta({ id: 'Lock' });

export type LockBody = z.infer<typeof lockSchema>;

export const lockHolderSchema = z
  .object({
    token: lockSchema.shape.token,
    value: z.string().describe('The text that the holder has set, or else the empty string.'),
  })
  .meta({ id: 'LockHolder' });

export type LockHolderBody = z.infer<typeof lockHolderSchema>;
