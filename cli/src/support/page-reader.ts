import { CircletError, type KeyPage, type KeyPageOptions, type RawClient } from '@circlet/client/index.ts';
import { reasonOf } from '../output/failure.ts';
import { sayWarning } from '../output/terminal.ts';
import { type RetryHooks, withRetry } from './with-retry.ts';

/** With an attempt that takes the default timeout, a command then reports an outage within ten seconds. */
const OUTAGE_MS = 2_000;

export interface Patience {
  readonly retryFor: number;
  /** `--retry-for` was not given, and a script may expect to hear of an outage soon. */
  readonly isHasty?: boolean;
}

/** Reads the pages of one command, and retries a failed or incomplete page for the time of `--retry-for`. */
export class PageReader {
  readonly #client: Pick<RawClient, 'keyPage'>;
  readonly #patience: Patience;
  #hasReadPage = false;
  /** Once the result is incomplete, a wait for each further page and bucket could not mend it. */
  #hasGivenUp = false;
  #hasWarned = false;

  constructor(client: Pick<RawClient, 'keyPage'>, patience: Patience) {
    this.#client = client;
    this.#patience = patience;
  }

  /** When the time is up, it throws the coordinator's error, or returns an incomplete page if it got one, as with `--r 1`. */
  async read(bucket: string, query: KeyPageOptions, signal?: AbortSignal): Promise<KeyPage> {
    const attempt = async (): Promise<KeyPage> => {
      const page = await this.#client.keyPage(bucket, query);
      this.#hasReadPage ||= page.complete;
      if (page.complete || this.#hasGivenUp) return page;
      throw new IncompletePage(page);
    };
    try {
      return await this.retrying(attempt, { signal, isUnderWay: query.cursor !== undefined });
    } catch (error) {
      if (!(error instanceof IncompletePage)) throw error;
      this.#hasGivenUp = true;
      return error.page;
    }
  }

  /** Retries a request that the command needs before its pages, as it would a page. */
  async retrying<T>(attempt: () => Promise<T>, hooks: RetryHooks = {}): Promise<T> {
    const { retryFor, isHasty = false } = this.#patience;
    const outageMs = isHasty && !this.#hasReadPage ? OUTAGE_MS : retryFor;
    const onRetry = (error: CircletError): void => {
      if (this.#hasWarned) return;
      const cause =
        error.code === 'incomplete_listing' ? 'the owners of some keys' : `the cluster (${reasonOf(error)})`;
      sayWarning(`waiting for ${cause}. --retry-for sets how long.`);
      this.#hasWarned = true;
    };
    // An overloaded cluster is there, and serves the command in its turn.
    const forMs = (error: CircletError) => (error.code === 'overloaded' ? retryFor : outageMs);
    return await withRetry(attempt, forMs, { ...hooks, onRetry });
  }
}

class IncompletePage extends CircletError {
  readonly page: KeyPage;

  constructor(page: KeyPage) {
    super('The page is incomplete.', { code: 'incomplete_listing', retryable: true });
    this.page = page;
  }
}
