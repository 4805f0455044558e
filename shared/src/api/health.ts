import * as z from 'zod';

/** The JSON of the startup, liveness and readiness probes. */
export const healthSchema = z
  .object({
    status: z.enum(['ok', 'failing']),
    checks: z.record(z.string(), z.string()).describe('For each check, `ok` or the reason why it fails.'),
  })
  .meta({ id: 'Health' });

export type HealthBody = z.infer<typeof healthSchema>;
