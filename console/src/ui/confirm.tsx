import type { ComponentChildren, VNode } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';

/** Longer than the gap in a double click or a double Enter, whose second half can land on what the first has opened. */
export const LOCKED_MS = 700;

interface ConfirmProps {
  /** The label of the button, such as `Delete the key`. It also names the dialog. */
  readonly action: string;
  /** What will be lost. */
  readonly children: ComponentChildren;
  /** For a loss that the page cannot show in full: a text that the user must type first. */
  readonly proof?: { readonly label: string; readonly text: string } | undefined;
  readonly confirm: () => void;
  readonly cancel: () => void;
}

/**
 * The question before every destructive action. It is modal while it is mounted, and then gives the focus back.
 * No button has the focus at first, so a second Enter does nothing.
 */
export function Confirm({ action, children, proof, confirm, cancel }: ConfirmProps): VNode {
  const dialog = useRef<HTMLDialogElement>(null);
  const [hasWaited, setWaited] = useState(false);
  const [typed, setTyped] = useState('');
  useLayoutEffect(() => {
    const shown = dialog.current;
    shown?.showModal();
    (shown?.querySelector('input') ?? shown)?.focus();
    const timer = setTimeout(() => setWaited(true), LOCKED_MS);
    return () => {
      clearTimeout(timer);
      shown?.close();
    };
  }, []);
  const onSubmit = (event: Event): void => {
    event.preventDefault();
    confirm();
  };
  return (
    <dialog ref={dialog} class="confirm" aria-label={action} onCancel={cancel}>
      <form class="stack" onSubmit={onSubmit}>
        <p>{children}</p>
        {proof && (
          <label class="field">
            {proof.label}
            <input
              autocapitalize="off"
              value={typed}
              onInput={({ currentTarget }) => setTyped(currentTarget.value)}
            />
          </label>
        )}
        <div class="row">
          <button type="button" onClick={cancel}>
            Cancel
          </button>
          <button type="submit" class="danger" disabled={proof ? typed !== proof.text : !hasWaited}>
            {action}
          </button>
        </div>
      </form>
    </dialog>
  );
}
