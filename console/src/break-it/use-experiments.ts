import { useLayoutEffect, useRef } from 'preact/hooks';
import { useKept, useKeptState } from '../shell/kept.ts';
import { type Action, asError } from '../ui/load.ts';
import { Experiments } from './experiments.ts';

/** An experiment goes on while the user watches it from another page. */
export function useExperiments(): Experiments {
  return useKept('experiments', (session) => new Experiments(session));
}

/** Like `useAction`, but the user also finds it busy or failed after a visit to another page. It runs one at a time. */
export function useExperiment(name: string, cause: unknown): Action {
  const [isBusy, setBusy] = useKeptState(`${name} is busy`, false);
  const [error, setError] = useKeptState<Error | undefined>(`error of ${name}`, undefined);
  const lastCause = useRef(cause);
  useLayoutEffect(() => {
    if (lastCause.current !== cause) setError(undefined);
    lastCause.current = cause;
  }, [cause]);
  const run: Action['run'] = (work) => {
    if (isBusy) return;
    setBusy(true);
    setError(undefined);
    void work()
      .catch((thrown: unknown) => setError(asError(thrown)))
      .finally(() => setBusy(false));
  };
  return { isBusy, error, run };
}
