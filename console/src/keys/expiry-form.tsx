import type { VNode } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { AmountField, SECONDS } from './amount-field.tsx';

interface ExpiryFormProps {
  /** 0 removes the expiry. */
  readonly touch: (ttlSeconds: number) => void;
  readonly cancel: () => void;
}

/** The field begins empty, so that a second Enter sets no expiry. */
export function ExpiryForm({ touch, cancel }: ExpiryFormProps): VNode {
  const [seconds, setSeconds] = useState<number>();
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
        initial={undefined}
        emptyUnit={3_600}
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
