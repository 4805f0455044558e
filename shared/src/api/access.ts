import * as z from 'zod';

/** The JSON of `/v1/access`: who the caller is, and what it may do. */
export const accessSchema = z
  .object({
    name: z.string().describe('The name of the token, `jwt:` and the subject of a JWT, or `anonymous`.'),
    grants: z.array(
      z.object({
        buckets: z.array(z.string()).describe('Bucket names. A trailing `*` matches any suffix.'),
        may: z.array(z.enum(['read', 'write', 'list', 'admin'])),
      }),
    ),
    fileSha256: z
      .string()
      .optional()
      .describe('For `admin` on `*`: the SHA-256 of the access file in force.'),
  })
  .meta({ id: 'Access' });

export type CallerAccess = z.infer<typeof accessSchema>;
