import { CircletError, type KeyPage, type KeyPageOptions, type RawClient } from '@circlet/client/index.ts';
import { sayWarning } from '../output/terminal.ts';
import { withRetry } from './with-retry.ts';

/** Reads the pages of one command, and retries a failed or incomplete page for the time of `--retry-for`. */
export class PageReader {
  readonly #client: RawClient;
  readonly #retryForMs: number;
  /** Once the result is incomplete, a wait for each further page and bucket could not mend it. */
  #hasGivenUp = false;
  #hasWarned = false;

  constructor(client: RawClient, retryForMs: number) {
    this.#client = client;
    this.#retryForMs = retryForMs;
  }

  /** Returns an incomplete page when the time is up. */
  async read(bucket: string, query: KeyPageOptions, signal?: AbortSignal): Promise<KeyPage> {
    const attempt = async (): Promise<KeyPage> => {
      const page = await this.#client.keyPage(bucket, query);
      if (page.complete || this.#hasGivenUp) return page;
      throw new IncompletePage(page);
    };
    const onRetry = (error: CircletError): void => {
      if (this.#hasWarned || !(error instanceof IncompletePage)) return;
      sayWarning('waiting for the owners of some keys, for the time of --retry-for.');
      this.#hasWarned = true;
    };
    try {
      return await withRetry(attempt, this.#retryForMs, {
        signal,
        onRetry,
        isUnderWay: query.cursor !== undefined,
      });
    } catch (error) {
      if (!(error instanceof IncompletePage)) throw error;
      this.#hasGivenUp = true;
      return error.page;
    }
  }
}

class IncompletePage extends CircletError {
  readonly page: KeyPage;

  constructor(page: KeyPage) {
    super('The page is incomplete.', { code: 'incomplete_listing', retryable: true });
    this.page = page;
  }
}
