import type { VNode } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { AmountField, SECONDS } from './amount-field.tsx';

const SUGGESTED_SECONDS = 3_600;

interface ExpiryFormProps {
  /** 0 removes the expiry. */
  readonly touch: (ttlSeconds: number) => void;
  readonly cancel: () => void;
}

export function ExpiryForm({ touch, cancel }: ExpiryFormProps): VNode {
  const [seconds, setSeconds] = useState<number | undefined>(SUGGESTED_SECONDS);
  const form = useRef<HTMLFormElement>(null);
  useLayoutEffect(() => form.current?.querySelector('input')?.focus(), []);
  const onSubmit = (event: Event): void => {
    event.preventDefault();
    if (seconds !== undefined) touch(seconds);
  };
  return (
    <form ref={form} class="row" aria-label="Expiry" onSubmit={onSubmit}>
      Expire in
      <AmountField
        label="Time to live"
        units={SECONDS}
        initial={SUGGESTED_SECONDS}
        change={setSeconds}
        isRequired
      />
      <button type="submit" class="primary">
        Set the expiry
      </button>
      <button type="button" onClick={() => touch(0)}>
        Never expire
      </button>
      <button type="button" onClick={cancel}>
        Cancel
      </button>
    </form>
  );
}
