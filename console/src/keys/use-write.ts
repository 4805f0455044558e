import { useState } from 'preact/hooks';
import { type Action, useAction } from '../ui/load.ts';

/** An action that is based on something that was read. Its error is dropped once a newer read is shown. */
export function useWrite(basis: unknown): Action {
  const { isBusy, error, run } = useAction();
  const [triedOn, setTriedOn] = useState<unknown>();
  return {
    isBusy,
    error: triedOn === basis ? error : undefined,
    run: (work) => {
      setTriedOn(basis);
      run(work);
    },
  };
}
