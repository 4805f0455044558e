import { CircletError, type KeyPage, type RawClient } from '@circlet/client/index.ts';
import { pagesOf } from '@circlet/client/list-keys.ts';
import { type AtomicOption, mayHaveAtomicKeys } from '../support/atomic-option.ts';
import { deleteAtomicKeys, deleteKeys } from '../support/delete-keys.ts';
import { EXIT, type ExitCode } from '../output/exit-codes.ts';
import { explain, explaining, exitOf, reasonOf, traceOf } from '../output/failure.ts';
import { formatCount, plural } from '../output/human.ts';
import { confirm } from '../support/input.ts';
import { showLine } from '../output/progress-display.ts';
import { clientFrom, type GlobalOptions, type QuorumOptions } from '../support/settings.ts';
import { shellWord } from '../output/shell.ts';
import { onFirstSignal, warnOnSignal } from '../support/signals.ts';
import { isInterruption } from '../support/with-retry.ts';
import { say, sayError, sayWarning, writeData, writeJson } from '../output/terminal.ts';
import { mentionOtherKeys } from '../support/other-kind.ts';
import { PageReader } from '../support/page-reader.ts';
import { exitFor } from '../support/pages.ts';

/** `circlet delete BUCKET --prefix P` and `--all`. It lists twice, to count and to delete, and holds one page at a time. */
export interface BulkDeleteOptions extends GlobalOptions, QuorumOptions, AtomicOption {
  readonly prefix?: string;
  readonly yes?: true;
  readonly retryFor: number;
}

export async function deleteInBulk(bucket: string, options: BulkDeleteOptions): Promise<ExitCode> {
  const deletion = new BulkDelete(bucket, options);
  return await deletion.run();
}

/** Failed keys beyond these are only counted. */
const FAILURES_NAMED = 10;

class BulkDelete {
  readonly #bucket: string;
  readonly #options: BulkDeleteOptions;
  readonly #client: RawClient;
  readonly #reader: PageReader;
  readonly #interrupt = new AbortController();
  /** The vnodes whose keys the latest listing may lack. */
  readonly #missing = new Set<number>();
  readonly #failures: string[] = [];
  #counted = 0;
  #deleted = 0;
  #failed = 0;
  #listedToEnd = false;
  /** The exit code of the first error or of the signal. */
  #exit: ExitCode | undefined;

  constructor(bucket: string, options: BulkDeleteOptions) {
    this.#bucket = bucket;
    this.#options = options;
    // One replica may have missed a write, and its key would then survive.
    this.#client = clientFrom(
      { ...options, r: options.r ?? 'quorum' },
      { autoBatch: options.atomic === true },
    );
    this.#reader = new PageReader(this.#client, options);
  }

  async run(): Promise<ExitCode> {
    warnOnSignal(() => sayError('interrupted. Nothing was deleted.'));
    await this.#count();
    if (this.#counted > 0) {
      await this.#confirm();
      await this.#delete();
    }
    const exit = await this.#report();
    if (exit !== EXIT.ok) return exit;
    if (this.#options.atomic === true)
      await mentionOtherKeys(this.#client, this.#bucket, this.#options, 'delete');
    else await this.#warnOfAtomicKeys();
    return exit;
  }

  /** The user may believe that the bucket or prefix is now empty. */
  async #warnOfAtomicKeys(): Promise<void> {
    if (!mayHaveAtomicKeys(this.#bucket)) return;
    const query = { atomic: true, prefix: this.#options.prefix, limit: 1 };
    try {
      for await (const { keys } of pagesOf((cursor) =>
        this.#client.keyPage(this.#bucket, { ...query, cursor }),
      ))
        if (keys.length > 0)
          return sayWarning('atomic keys remain. To delete them, run it again with --atomic.');
    } catch (error) {
      if (!(error instanceof CircletError)) throw error;

      sayWarning(`cannot check whether atomic keys remain: ${reasonOf(error)}.`);
    }
  }

  async *#pages(values: boolean): AsyncGenerator<KeyPage> {
    const { prefix, atomic } = this.#options;
    const { signal } = this.#interrupt;
    this.#missing.clear();
    this.#listedToEnd = false;
    const pages = pagesOf((cursor) =>
      this.#reader.read(this.#bucket, { prefix, cursor, values, atomic }, signal),
    );
    for await (const page of pages) {
      if (signal.aborted) return;
      for (const vnode of page.missing) this.#missing.add(vnode);
      this.#listedToEnd = page.cursor === undefined;
      yield page;
      if (signal.aborted) return;
    }
  }

  async #count(): Promise<void> {
    const { prefix } = this.#options;
    const display = showLine(() => `counting: ${plural(this.#counted, 'key')}`);
    const count = async (): Promise<void> => {
      for await (const { keys } of this.#pages(false)) this.#counted += keys.length;
    };
    await explaining(`count the keys of ${this.#bucket}, so nothing was deleted`, count()).finally(() =>
      display.stop(),
    );
    const atLeast = this.#missing.size > 0 ? 'at least ' : '';
    const scope = prefix === undefined ? '' : ` with the prefix ${shellWord(prefix)}`;
    say(
      `${this.#bucket} has ${atLeast}${plural(this.#counted, this.#options.atomic === true ? 'atomic key' : 'key')}${scope}.`,
    );
  }

  async #confirm(): Promise<void> {
    if (this.#options.yes) return;
    await confirm(
      `Delete ${this.#counted === 1 ? 'it' : 'them'}? This cannot be undone.`,
      'nothing was deleted',
    );
  }

  async #delete(): Promise<void> {
    const startMs = performance.now();
    const display = showLine(() => this.#progress(performance.now() - startMs));
    onFirstSignal((exit) => {
      display.stop();
      this.#exit = exit;
      this.#interrupt.abort();
      sayWarning(
        `interrupted after ${plural(this.#deleted, 'key')}. Waiting for the current page; a second Ctrl-C does not wait.`,
      );
    });
    const retry = { forMs: this.#options.retryFor, signal: this.#interrupt.signal };
    const remove = this.#options.atomic === true ? deleteAtomicKeys : deleteKeys;
    try {
      for await (const { objects } of this.#pages(true)) {
        const errors = await remove(this.#client, this.#bucket, objects, retry);
        this.#deleted += objects.length - errors.size;
        for (const [key, error] of errors) this.#fail(key, error);
        // Every further page would fail the same way, or use up --retry-for again.
        const allFailed = errors.size > 1 && errors.size === objects.length;
        if (allFailed || [...errors.values()].some(({ retryable }) => retryable)) return;
      }
    } catch (error) {
      if (isInterruption(error)) return;
      if (!(error instanceof CircletError)) throw error;
      const { message, exit } = explain(`list the keys of ${this.#bucket}`, error);
      this.#failures.push(message);
      this.#exit ??= exit;
    } finally {
      display.stop();
    }
  }

  #fail(key: string, error: CircletError): void {
    // Exit code 2 would promise that nothing was deleted.
    this.#exit ??= exitOf(error) === EXIT.unavailable ? EXIT.unavailable : EXIT.failure;
    this.#failed++;
    if (this.#failed > FAILURES_NAMED) return;
    this.#failures.push(
      `cannot delete ${this.#bucket}/${key}: ${reasonOf(error)}. ${traceOf(error)}`.trimEnd(),
    );
  }

  #progress(elapsedMs: number): string {
    const percent = Math.min(100, Math.floor((100 * (this.#deleted + this.#failed)) / this.#counted));
    return `deleting: ${percent}%  ${this.#summary()}  ${formatCount((1_000 * this.#deleted) / elapsedMs)}/s`;
  }

  #summary(): string {
    const failed = this.#failed === 0 ? '' : `, ${formatCount(this.#failed)} failed`;
    return `deleted ${plural(this.#deleted, 'key')}${failed}`;
  }

  async #report(): Promise<ExitCode> {
    for (const failure of this.#failures) sayError(failure);
    if (this.#failed > FAILURES_NAMED)
      sayError(`${plural(this.#failed - FAILURES_NAMED, 'more key')} failed.`);
    if (this.#failed > 0 || !this.#listedToEnd) {
      const caveat = this.#failed > 0 ? ' A delete that failed may still have happened.' : '';
      sayError(
        `deleted ${formatCount(this.#deleted)} of the ${plural(this.#counted, 'key')} counted.${caveat} Run the command again for the rest.`,
      );
    }
    const listing = exitFor(this.#missing.size);
    if (this.#options.o !== 'json') await writeData(`${this.#summary()}\n`);
    else {
      await writeJson({
        bucket: this.#bucket,
        prefix: this.#options.prefix ?? null,
        counted: this.#counted,
        deleted: this.#deleted,
        failed: this.#failed,
        complete: this.#listedToEnd && this.#missing.size === 0,
      });
    }
    return this.#exit ?? listing;
  }
}
