import type { Mutant } from './mutant.ts';

const SWEEPER = 'storage/src/core/expiry/sweeper.ts';
const SWEEPS = 'simulator/src/scenarios/reaping/sweeps.integration.test.ts';

/** Bugs in how expired and replaced values are freed. */
export const EXPIRY_MUTANTS: readonly Mutant[] = [
  {
    name: 'sweeps-do-not-wait',
    breaks: 'rule 41: a sweep does not wait for touches in flight',
    file: SWEEPER,
    from: 'Math.min(...clocks) - IN_FLIGHT_MS_MAX',
    to: 'Math.min(...clocks)',
    and: { file: SWEEPER, from: 'wallMs - IN_FLIGHT_MS_MAX', to: 'wallMs' },
    killedBy: { file: SWEEPS, title: 'a sweep keeps a value whose touch arrives 50 s after the expiry' },
  },
  {
    name: 'sweeps-ignore-hints',
    breaks: 'rule 41: a sweep frees a value whose touch is in a hint',
    file: SWEEPER,
    from: '!hinted.has(vnode) && ',
    to: 'hinted.size >= 0 && ',
    killedBy: { file: SWEEPS, title: 'a sweep keeps a value whose touch is only on fallbacks that are up' },
  },
  {
    name: 'sweeps-ignore-silence',
    breaks: 'rule 41: a sweep runs while a write quorum is silent',
    file: SWEEPER,
    from: '>= majorityOf(replicas)',
    to: '> majorityOf(replicas)',
    killedBy: { file: SWEEPS, title: 'a sweep keeps a value whose touch is only on fallbacks that are down' },
  },
  {
    name: 'sweeps-ignore-digests',
    breaks: 'rule 41: a sweep frees a value on which the owners differ',
    file: 'storage/src/core/expiry/expired-rows.ts',
    from: 'row.digest === digest',
    to: 'row.digest.length === digest.length',
    killedBy: { file: SWEEPS, title: 'a sweep keeps a value whose touch has reached only one other owner' },
  },
  {
    name: 'sweeps-trust-one-clock',
    breaks: 'rule 41: a sweep goes by its own clock',
    file: SWEEPER,
    from: '({ wallMs }) => wallMs',
    to: '() => cycle.now.wallMs',
    killedBy: { file: SWEEPS, title: 'a node whose clock is a day ahead sweeps no live value' },
  },
  {
    name: 'sweeps-follow-jumps',
    breaks: 'rule 41: a sweep trusts clocks that have just jumped ahead',
    file: 'storage/src/core/expiry/steady-clock.ts',
    from: 'DOUBT_MS = 3_600_000',
    to: 'DOUBT_MS = 0',
    killedBy: {
      file: SWEEPS,
      title: 'a value survives 20 s in which the clocks of all nodes are a day ahead',
    },
  },
  {
    name: 'sweeps-forget-rows',
    breaks: 'rule 41: an abandoned sweep leaves its rows to no other',
    file: SWEEPER,
    from: 'if (vnode !== undefined) this.index.markDue(vnode);',
    to: 'void vnode;',
    killedBy: { file: SWEEPS, title: 'a later sweep frees the value whose sweepAck was lost' },
  },
  {
    name: 'writes-lose-touches',
    breaks: 'rule 41: a put removes a value whose touch its replica has missed',
    file: 'storage/src/core/replica/replica.ts',
    from: 'bytes > OUTLIVED_BYTES_MAX',
    to: 'bytes < OUTLIVED_BYTES_MAX',
    killedBy: {
      file: SWEEPS,
      title: 'a put without a context keeps a value whose touch one replica has missed',
    },
  },
  {
    name: 'retries-ignore-hints',
    breaks: 'rule 42: a retryable put replaces the last one although a hint holds its first attempt',
    file: 'coordinator/src/core/request/last-write.ts',
    from: 'keys === 0',
    to: 'keys >= 0',
    killedBy: {
      file: 'simulator/src/scenarios/api/buckets.integration.test.ts',
      title:
        'a retry of a last-write-wins put that is hidden on fallbacks does not let an older put beat the last one',
    },
  },
  {
    name: 'retries-replace-all',
    breaks: 'rule 42: a retryable put replaces a value that only one replica has',
    file: 'coordinator/src/core/request/last-write.ts',
    from: 'writtenAtMs < latestMs',
    to: 'writtenAtMs <= latestMs',
    killedBy: {
      file: 'simulator/src/scenarios/api/buckets.integration.test.ts',
      title: 'two last-write-wins puts that are retried on each other’s replica do not replace each other',
    },
  },
];
