import * as z from 'zod';

/** The JSON of the startup, liveness and readiness probes. */
export const healthSchema = z
  .object({
    status: z.enum(['ok', 'failing']),
    checks: z.record(z.string(), z.string()).describe('`ok`, or what is missing.'),
  })
  .meta({ id: 'Health' });

export type HealthBody = z.infer<typeof healthSchema>;
