import type { AuditLog } from '../audit-log.ts';
import type { Middleware } from '../hono-env.ts';
import { finish } from '../served.ts';

export function audit(log: AuditLog): Middleware {
  return async (c, next) => {
    await next();
    log.record(finish(c));
  };
}
