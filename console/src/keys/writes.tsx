import type { VNode } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import { useKeptState } from '../shell/kept.ts';
import { Link } from '../shell/router.tsx';
import { type Action, asError, useAction } from '../ui/load.ts';
import { Failure } from '../ui/states.tsx';
import { type FormAddress, keysHref, kindOf } from './address.ts';
import { Name } from './names.tsx';

/** A write that failed after the user had left its form. */
interface LateFailure {
  readonly address: FormAddress;
  readonly error: Error;
}

const useLateFailures = () => useKeptState<readonly LateFailure[]>('late failures', []);

/**
 * Like `useAction`, for a write, which goes on when the user leaves its form. The form is still busy when they return,
 * and a failure that it cannot show goes to {@link LateFailures}.
 */
export function useWrite(address: FormAddress, causes: readonly unknown[]): Action {
  const form = keysHref(address);
  const { error, run } = useAction(causes);
  const [isBusy, setBusy] = useKeptState(`${form} is writing`, false);
  const [, setFailures] = useLateFailures();
  const shownForm = useRef<string | undefined>(form);
  useLayoutEffect(() => {
    shownForm.current = form;
    return () => (shownForm.current = undefined);
  }, [form]);
  const write = async (work: () => Promise<unknown>): Promise<void> => {
    setBusy(true);
    setFailures((all) => all.filter((each) => keysHref(each.address) !== form));
    try {
      await work();
    } catch (thrown) {
      if (shownForm.current === form) throw thrown;
      setFailures((all) => [...all, { address, error: asError(thrown) }]);
    } finally {
      setBusy(false);
    }
  };
  return { isBusy, error, run: (work) => run(() => write(work)) };
}

/** Shown above every page. A failure stays until the user dismisses it or writes from its form again. */
export function LateFailures(): VNode {
  const [failures, setFailures] = useLateFailures();
  return (
    <>
      {failures.map((failure) => (
        <Failure
          key={keysHref(failure.address)}
          title="A write failed after you left."
          error={failure.error}
          isDated
        >
          <span class="row">
            <FormLink address={failure.address} />
            <button
              type="button"
              class="small"
              onClick={() => setFailures(failures.filter((each) => each !== failure))}
            >
              Dismiss
            </button>
          </span>
        </Failure>
      ))}
    </>
  );
}

function FormLink({ address }: { readonly address: FormAddress }): VNode {
  const { bucket, atomic = false, key, view } = address;
  const kind = kindOf({ bucket, atomic });
  return (
    <Link to={keysHref(address)}>
      Return to the{' '}
      {key === undefined ? (
        view === 'new' ? (
          'new key in'
        ) : (
          'properties of'
        )
      ) : (
        <>
          {kind} key <Name text={key} /> in
        </>
      )}{' '}
      <Name text={bucket} />
    </Link>
  );
}
