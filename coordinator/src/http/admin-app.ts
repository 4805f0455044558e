import type { Gate } from '../auth/authenticator.ts';
import type { LogEvent } from '@circlet/shared/host/machine.ts';
import { BackupRequests } from './admin/backups.ts';
import { CHANGE_BYTES_MAX, ChangeRequests } from './admin/changes.ts';
import { HintRequests } from './admin/hints.ts';
import { type App, mount } from './mount.ts';
import type { AdminPort } from '../service/port.ts';
import { ProblemReporter } from './problem-reporter.ts';
import { BodyReader } from './parse/request-body.ts';
import { ADMIN_ROUTES } from './routes.ts';

/** What operators change, on a listener of its own: nobody who may only read and write values can reach it. */
export interface AdminAppOptions {
  readonly port: AdminPort;
  readonly draining: () => boolean;
  readonly log: (notice: LogEvent) => void;
  /** Undefined: anybody may do anything. */
  readonly gate?: Pick<Gate, 'admit'> | undefined;
}

export function createAdminApp(options: AdminAppOptions): App {
  const changes = new ChangeRequests(options.port);
  const hints = new HintRequests(options.port);
  const backups = new BackupRequests(options.port);
  return mount({
    routes: ADMIN_ROUTES,
    handlers: {
      plan: (call) => changes.plan(call),
      commit: (call) => changes.commit(call),
      cancel: (call) => changes.cancel(call),
      move: () => changes.move(),
      hints: () => hints.list(),
      showLoss: (call) => hints.show(call),
      lose: (call) => hints.lose(call),
      backups: () => backups.list(),
      backUp: (call) => backups.begin(call),
    },
    intake: new BodyReader(BODIES_UNDER_WAY * CHANGE_BYTES_MAX),
    reporter: new ProblemReporter(options),
    draining: options.draining,
    // Operators are few, and what they ask of the cluster is in its log.
    tracer: undefined,
    gate: options.gate && operatorsOnly(options.gate),
  });
}

const BODIES_UNDER_WAY = 16;

function operatorsOnly(gate: Pick<Gate, 'admit'>): Pick<Gate, 'admit'> {
  return {
    admit: async (authorization) => {
      const principal = await gate.admit(authorization);
      principal.demandOperator();
      return principal;
    },
  };
}
