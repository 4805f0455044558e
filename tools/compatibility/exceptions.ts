/** A test of the last release that expects a wrong result, which today's code corrects. */
interface Exception {
  /** The test's title, or a part that no other title has. */
  readonly title: string;
  /** `clients` runs the test on today's clients and servers, and `servers` on the release's clients and today's servers. */
  readonly runs: readonly ('clients' | 'servers')[];
  readonly wrongResult: string;
}

export const EXCEPTIONS: readonly Exception[] = [
  {
    title: 'the change ["explode","n4"] is a one-line usage error',
    runs: ['clients'],
    wrongResult: 'The list of the allowed changes lacks `remove`.',
  },
];
