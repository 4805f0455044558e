import { RELEASE } from '@circlet/shared/testing/releases.ts';

/** A released test that expects a wrong result, or requests that were no part of its promise. */
interface Exception {
  /** The test's title, or a part that no other title has. For a test in Python, its whole name. */
  readonly title: string;
  /** `clients` runs the test on today's clients and servers, and `servers` on the release's clients and today's servers. */
  readonly runs: readonly ('clients' | 'servers')[];
  readonly why: string;
}

/** Each has a counterpart among today's tests. */
const SCRIPTED_LOCKS = [
  'a lease of two seconds survives',
  'a lock renews itself after a failed renewal',
  'a lock that is lost to a frozen coordinator',
  'and is lost before its lease ends',
  'a standby outlives an outage',
  'the release of withLock ends with the lease',
  'waitMs ends the wait for a coordinator that is frozen',
  'a lock is renewed while other calls take all connections',
  'lock kills a command and its children that ignore SIGTERM when the lease is not renewed',
];

const BACKUP_ADVICE: Exception = {
  title: 'backup prints the detail of a refusal',
  runs: ['clients', 'servers'],
  why: 'The text for people advises only options that `circlet dev` lacks. The problem code is unchanged.',
};

const THREADS_OF_GET_MANY: Exception = {
  title: 'test_requests_continue_the_current_span_also_from_the_threads_of_get_many',
  runs: ['clients'],
  why: 'It counts a request for each atomic key, and `get_many` now sends one batch.',
};

const ONE_INCOMPLETE_PAGE: Exception = {
  title: 'an export that is incomplete leaves the earlier file as it was',
  runs: ['clients'],
  why: 'It expects an export to fail at one incomplete page, which the command now requests again.',
};

const OF_V020: readonly Exception[] = [
  ONE_INCOMPLETE_PAGE,
  BACKUP_ADVICE,
  {
    title: 'the change ["explode","n4"] is a one-line usage error',
    runs: ['clients'],
    why: 'The list of the allowed changes lacks `remove`.',
  },
  {
    title: 'backup --from tells foundings apart',
    runs: ['clients'],
    why: 'The table for people says "incarnation" instead of "founding". The JSON is unchanged.',
  },
  {
    title: 'status prints a header and a line for each node',
    runs: ['clients'],
    why: 'The first line for people says "vnodes", as the column does, instead of "partitions". The JSON is unchanged.',
  },
  {
    title: '--help lists the common options and the exit codes',
    runs: ['clients'],
    why: 'The text for exit code 6 lacks lasting alarms, during which `status` wrongly exited with 0.',
  },
  ...SCRIPTED_LOCKS.map((title) => ({
    title,
    runs: ['clients' as const],
    why: 'It scripts the responses to requests of /v1/atomic, and locks now use /v1/locks.',
  })),
];

/** By the commit of the release. */
export const EXCEPTIONS: Readonly<Record<string, readonly Exception[]>> = {
  [RELEASE.v020]: OF_V020,
  [RELEASE.v030]: [
    ONE_INCOMPLETE_PAGE,
    BACKUP_ADVICE,
    THREADS_OF_GET_MANY,
    {
      title: '--help lists the common options and the exit codes',
      runs: ['clients'],
      why: 'The text for exit code 7 lacks the conditions of transactions. Every code keeps its meaning.',
    },
    {
      title: 'circlet dev refuses two data directories',
      runs: ['clients'],
      why: 'The refusal broke scripts of 0.2.0, whose callers override `--data`.',
    },
  ],
  [RELEASE.v040]: [
    ONE_INCOMPLETE_PAGE,
    THREADS_OF_GET_MANY,
    {
      title: 'Commit a transaction: steps on one key merge',
      runs: ['clients'],
      why: 'It expects a key that is deleted and then created to keep the expiry of the deleted value.',
    },
    {
      title: 'shares one writer id with all other writes of its primary',
      runs: ['clients'],
      why: 'It counts one writer id for transactions that only increment, which now overlap as the manual lets increments do.',
    },
  ],
  [RELEASE.v050]: [
    {
      title: 'random steps leave what they would leave one after another',
      runs: ['clients'],
      why: 'Its model expects a refusal of steps with two TTLs, which work as separate calls.',
    },
    {
      title: 'names the line of invalid YAML, and changes no file',
      runs: ['clients'],
      why: 'It expects a refusal of a repeated key, which kustomize builds.',
    },
    ONE_INCOMPLETE_PAGE,
    ...['status finds the flooded coordinator behind a balancer', 'status gives a light load one line'].map(
      (title) => ({
        title,
        runs: ['clients'] as const,
        why: 'It expects a sentence for people in which the load has no unit.',
      }),
    ),
  ],
  [RELEASE.v060]: [
    'keep their order with increments in another direction',
    'have a direction for each field',
  ].map((title) => ({
    title,
    runs: ['clients'] as const,
    why: 'It expects increments without a bound to wait for each other, which no result depends on.',
  })),
};
