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

/** Calls `load` now and whenever `inputs` change, which also aborts the previous call and drops its data. */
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
        if (!signal.aborted) setResult({ subject, data });
      } catch (thrown) {
        const error = asError(thrown);
        if (!signal.aborted)
          setResult((last) => ({ subject, error, data: last?.subject === subject ? last.data : undefined }));
      }
      if (signal.aborted) return;
      const restMs = pace.restAfter(performance.now() - startedMs);
      timer = setTimeout(() => endRest(restMs), restMs);
    };
    const endRest = (restedMs: number): void => {
      if (call.current === 'outdated') reload();
      else if (everyMs !== undefined) timer = setTimeout(runIfVisible, Math.max(0, everyMs - restedMs));
      call.current = 'none';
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

/** The state of something that the user sets off, such as a write. */
export interface Action {
  readonly isBusy: boolean;
  readonly error: Error | undefined;
  readonly run: (work: () => Promise<unknown>) => void;
}

export function useAction(): Action {
  const [state, setState] = useState<Omit<Action, 'run'>>({ isBusy: false, error: undefined });
  const perform = async (work: () => Promise<unknown>): Promise<void> => {
    setState({ isBusy: true, error: undefined });
    try {
      await work();
      setState({ isBusy: false, error: undefined });
    } catch (thrown) {
      setState({ isBusy: false, error: asError(thrown) });
    }
  };
  return { ...state, run: (work) => void perform(work) };
}

const asError = (thrown: unknown): Error => (thrown instanceof Error ? thrown : new Error(String(thrown)));
