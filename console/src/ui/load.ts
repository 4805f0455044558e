import { CircletError } from '@circlet/client/index.ts';
import { useCallback, useEffect, useMemo, useRef, useState } from 'preact/hooks';
import { Pace } from './pace.ts';

/** The state of a request. After a failed refresh, both `data` and `error` are set. */
export interface Load<T> {
  readonly data: T | undefined;
  readonly error: Error | undefined;
  /** Loads again, and keeps the data until the result arrives. */
  readonly reload: () => void;
}

export interface RefreshableLoad<T> extends Load<T> {
  /** Like `reload`, but waits for a running call and the rest after it ({@link Pace}), so frequent refreshes do no harm. */
  readonly refresh: () => void;
}

export interface LoadOptions {
  /** Loads again this long after each result, or later if loads are slow ({@link Pace}), while the tab is visible. */
  readonly everyMs?: number | undefined;
}

interface Result<T> {
  readonly subject: object;
  readonly data?: T | undefined;
  readonly error?: Error;
}

const RETRY_MS = 1_000;

/**
 * Calls `load` now and whenever `inputs` change, which also aborts the previous call and drops its data. A call that
 * fails is repeated unless it was refused, so that its error goes when the cause does.
 */
export function useLoad<T>(
  load: (signal: AbortSignal) => Promise<T>,
  inputs: readonly unknown[],
  { everyMs }: LoadOptions = {},
): RefreshableLoad<T> {
  const subject = useMemo(() => ({}), [...inputs]);
  const pace = useMemo(() => new Pace(), [subject]);
  const [result, setResult] = useState<Result<T>>();
  const [reloads, setReloads] = useState(0);
  const reload = useCallback(() => setReloads((count) => count + 1), []);
  const call = useRef<'none' | 'busy' | 'outdated'>('none');
  useEffect(() => {
    const stopping = new AbortController();
    const { signal } = stopping;
    let timer: ReturnType<typeof setTimeout> | undefined;
    const run = async (): Promise<void> => {
      call.current = 'busy';
      const startedMs = performance.now();
      try {
        const data = await load(signal);
        if (signal.aborted) return;
        setResult({ subject, data });
        rest(pace.restAfter(performance.now() - startedMs), everyMs);
      } catch (thrown) {
        if (signal.aborted) return;
        const error = asError(thrown);
        setResult((last) => ({ subject, error, data: last?.subject === subject ? last.data : undefined }));
        // The wait for a failure says nothing about the cost of a load, so it does not set the pace.
        rest(0, isRefusal(error) ? everyMs : RETRY_MS);
      }
    };
    const rest = (restMs: number, nextMs: number | undefined): void => {
      timer = setTimeout(() => {
        if (call.current === 'outdated') reload();
        else if (nextMs !== undefined) timer = setTimeout(runIfVisible, Math.max(0, nextMs - restMs));
        call.current = 'none';
      }, restMs);
    };
    const runIfVisible = (): void => {
      if (document.hidden)
        document.addEventListener('visibilitychange', runIfVisible, { once: true, signal });
      else void run();
    };
    void run();
    return () => {
      stopping.abort();
      clearTimeout(timer);
    };
  }, [subject, reloads, everyMs]);
  const refresh = (): void => {
    if (call.current === 'none') reload();
    else call.current = 'outdated';
  };
  const current = result?.subject === subject ? result : undefined;
  return { data: current?.data, error: current?.error, reload, refresh };
}

/** The same request would get the same answer. */
function isRefusal(error: Error): boolean {
  const status = error instanceof CircletError ? error.status : undefined;
  return status !== undefined && status < 500 && status !== 429;
}

/** The state of something that the user sets off, such as a write. */
export interface Action {
  readonly isBusy: boolean;
  readonly error: Error | undefined;
  readonly run: (work: () => Promise<unknown>) => void;
}

/** An error lasts until the next run, or until one of the `causes` changes, such as a field or whether a form is open. */
export function useAction(causes: readonly unknown[] = []): Action {
  const situation = useMemo(() => ({}), [...causes]);
  const latest = useRef(situation);
  latest.current = situation;
  const [isBusy, setBusy] = useState(false);
  const [failure, setFailure] = useState<{ readonly error: Error; readonly situation: object }>();
  const perform = async (work: () => Promise<unknown>): Promise<void> => {
    setBusy(true);
    setFailure(undefined);
    try {
      await work();
    } catch (thrown) {
      // A change during the run must not hide its failure.
      setFailure({ error: asError(thrown), situation: latest.current });
    }
    setBusy(false);
  };
  const error = failure?.situation === situation ? failure.error : undefined;
  return { isBusy, error, run: (work) => void perform(work) };
}

export const asError = (thrown: unknown): Error =>
  thrown instanceof Error ? thrown : new Error(String(thrown));
