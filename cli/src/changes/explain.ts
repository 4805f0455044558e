import { CircletError } from '@circlet/client/index.ts';
import { codeOf } from '../support/client-results.ts';
import { Failure, exitOf, reasonOf, traceOf } from '../output/failure.ts';

/** The same line as for other commands, with what an operator of members can do. */
export async function explainingChange<T>(doing: string, work: Promise<T>, unsettled = ''): Promise<T> {
  try {
    return await work;
  } catch (error) {
    if (!(error instanceof CircletError)) throw error;
    const code = error.code === 'no_response' ? 'lost_answer' : codeOf(error);
    const isOpen = unsettled !== '' && error.retryable;
    const parts = [
      `cannot ${doing}: ${reasonOf(error, code)}.`,
      isOpen ? unsettled : (ADVICE[code] ?? ''),
      traceOf(error),
    ];
    throw new Failure(parts.filter((part) => part !== '').join(' '), exitOf(error));
  }
}

const WHERE = 'Name the admin listener of a coordinator (its --admin-listen) with --admin or CIRCLET_ADMIN.';

/** Where the coordinator's own words do not end with what to do. */
const ADVICE: Readonly<Record<string, string>> = {
  unreachable: WHERE,
  lost_answer: 'Run it again.',
  unexpected_answer: WHERE,
  not_found: WHERE,
  http_404: WHERE,
};
