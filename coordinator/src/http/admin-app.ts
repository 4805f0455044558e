import type { Authenticator } from '../auth/authenticator.ts';
import type { LogEvent } from '@circlet/shared/host/machine.ts';
import { CHANGE_BYTES_MAX } from './admin/changes.ts';
import { backupRoutes, changeRoutes, hintRoutes } from './admin/routes.ts';
import { baseApp } from './base-app.ts';
import type { App } from './hono-env.ts';
import { audit } from './middleware/audit.ts';
import { authentication } from './middleware/authentication.ts';
import type { BucketReader } from '../service/buckets/buckets.ts';
import type { AdminPort } from '../service/port.ts';
import { ProblemReporter } from './problem-reporter.ts';
import { Admission } from '../core/admission/admission.ts';
import { AuditLog } from './audit-log.ts';
import { leanHandler } from './stock-middleware.ts';

export interface AdminAppOptions {
  readonly port: AdminPort;
  readonly buckets: BucketReader;
  readonly draining: () => boolean;
  readonly log: (event: LogEvent) => void;
  /** If undefined, requests need no credentials and have all rights. */
  readonly authenticator?: Pick<Authenticator, 'authenticate'> | undefined;
}

/** Builds the admin API. It has its own listener, so that it can be kept out of reach of ordinary clients. */
export function createAdminApp(options: AdminAppOptions): App {
  const admission = new Admission({ bodyBytesMax: BODIES_IN_FLIGHT_MAX * CHANGE_BYTES_MAX });
  const log = new AuditLog(options);
  const { draining, authenticator } = options;
  const app = baseApp({ admission, reporter: new ProblemReporter(options), draining, authenticator });
  // There are no spans: admin requests are rare, and their effects appear in the cluster's logs.
  app.use(leanHandler(audit(log)));
  if (authenticator !== undefined) app.use(leanHandler(authentication(operatorsOnly(authenticator))));
  app.route('/v1/changes', changeRoutes(options.port, options.buckets));
  app.route('/v1/hints', hintRoutes(options.port));
  app.route('/v1', backupRoutes(options.port));
  return Object.assign(app, { admission, flush: () => log.flush() });
}

const BODIES_IN_FLIGHT_MAX = 16;

function operatorsOnly(
  authenticator: Pick<Authenticator, 'authenticate'>,
): Pick<Authenticator, 'authenticate'> {
  return {
    authenticate: async (authorization) => {
      const principal = await authenticator.authenticate(authorization);
      principal.authorizeOperator();
      return principal;
    },
  };
}
