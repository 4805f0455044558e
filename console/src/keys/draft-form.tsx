import type { ComponentChildren, RefObject, VNode } from 'preact';
import { useState } from 'preact/hooks';
import { Confirm } from '../ui/confirm.tsx';
import type { KeptDraft } from './kept-drafts.ts';

/** The confirmation of a save that destroys something. */
export interface Question {
  readonly action: string;
  readonly text: string;
}

const DISCARD: Question = { action: 'Discard the draft', text: 'Discard your unsaved changes?' };

interface DraftFormProps {
  readonly formRef?: RefObject<HTMLFormElement | null>;
  readonly class: string;
  readonly kept: Pick<KeptDraft<unknown>, 'value' | 'isStored'>;
  /** Why the user cannot change the fields. */
  readonly refusal?: string | undefined;
  readonly isBusy: boolean;
  readonly saveLabel: string;
  readonly question: Question | undefined;
  /** Undefined while there is nothing to save. */
  readonly save: (() => void) | undefined;
  readonly cancel: () => void;
  /** What became of the last save. */
  readonly outcome: ComponentChildren;
  /** The fields. */
  readonly children: ComponentChildren;
}

/** A form whose fields are a kept draft. They are locked during a save, which ends the draft. */
export function DraftForm(props: DraftFormProps): VNode {
  const { kept, refusal, isBusy, saveLabel, question, save, cancel, outcome, children } = props;
  // The answer is about what the page showed at the question, even if a newer read arrives behind the dialog.
  const [asked, ask] = useState<Question & { readonly proceed: () => void }>();
  const perform = (proceed: () => void, first: Question | undefined): void =>
    first ? ask({ ...first, proceed }) : proceed();
  const onSubmit = (event: SubmitEvent): void => {
    event.preventDefault();
    // A locked field would drop the focus.
    event.submitter?.focus();
    if (save && !isBusy) perform(save, question);
  };
  const hasDraft = kept.value !== undefined;
  return (
    <>
      <form ref={props.formRef ?? null} class="stack" onSubmit={onSubmit}>
        <fieldset class={props.class} disabled={isBusy || refusal !== undefined}>
          {children}
        </fieldset>
        {outcome}
        {refusal !== undefined ? (
          <p class="muted">{refusal}</p>
        ) : (
          <div class="row">
            <button type="submit" class="primary" disabled={save === undefined}>
              {isBusy ? 'Saving…' : saveLabel}
            </button>
            <button
              type="button"
              disabled={isBusy}
              onClick={() => perform(cancel, hasDraft ? DISCARD : undefined)}
            >
              Cancel
            </button>
            {hasDraft && (
              <span class="muted">
                {kept.isStored
                  ? 'Unsaved. This tab keeps the draft.'
                  : 'Unsaved. The browser cannot store this draft, so a reload loses it.'}
              </span>
            )}
          </div>
        )}
      </form>
      {asked && (
        <Confirm
          action={asked.action}
          confirm={() => {
            ask(undefined);
            asked.proceed();
          }}
          cancel={() => ask(undefined)}
        >
          {asked.text}
        </Confirm>
      )}
    </>
  );
}
