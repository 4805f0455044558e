/**
 * Scripts branch on these codes, so never renumber one. 3, 4, 6 and 7 report a result rather than a failure.
 */
export const EXIT = {
  ok: 0,
  failure: 1,
  usage: 2,
  notFound: 3,
  siblings: 4,
  unavailable: 5,
  degraded: 6,
  precondition: 7,
  lockLost: 8,
  interrupted: 130,
  terminated: 143,
} as const;

export type ExitCode = (typeof EXIT)[keyof typeof EXIT];

export const EXIT_CODES_HELP = `
Exit codes:
  0    done
  1    failed: the cluster refused, a file could not be read, records failed, or a reconciler was refused
  2    the command line, or a name or value in it, is wrong
  3    get, touch, take: no such key
  4    get: several concurrent values (siblings)
  5    no response, no quorum or overloaded; a write's outcome may be unknown (the message says)
  6    status: keys are unavailable, a node is down, not ready or has a full disk, or an alarm lasts; wait: the time is up
  7    --if-absent, --if-match, a transaction's condition or the bound of an increment did not hold; nothing was written; lock: --wait is over
  8    lock: the lock was lost; otherwise it exits as its command did
  129  hung up (SIGHUP)
  130  interrupted (SIGINT)
  143  terminated (SIGTERM)`;
