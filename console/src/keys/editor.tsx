import { CircletError, type Sibling } from '@circlet/client/index.ts';
import { VALUE_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import type { ComponentChildren, VNode } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import { LOCKED_MS } from '../ui/confirm.tsx';
import { formatBytes, formatFromNow } from '../ui/format.ts';
import { useNow } from '../ui/from-now.tsx';
import { useAction } from '../ui/load.ts';
import { Failure } from '../ui/states.tsx';
import { COLOURED_MAX, ColouredJson } from './coloured-json.tsx';
import {
  type Content,
  convert,
  type Draft,
  fingerprintOf,
  secondsLeft,
  type Version,
  versionOf,
} from './draft.ts';
import { DraftForm, type Question } from './draft-form.tsx';
import { indentJson, isJsonType } from './formats.ts';
import { checkJson, JsonFault } from './json-fault.ts';
import type { KeptDraft } from './kept-drafts.ts';
import { isConflict } from './store.ts';
import { useWrite } from './writes.tsx';

interface EditorProps {
  readonly draft: Draft;
  readonly onChange: (draft: Draft) => void;
  readonly kept: Omit<KeptDraft<unknown>, 'set'>;
  /** The versions that the draft will replace. */
  readonly stored: readonly Sibling[];
  readonly saveLabel: string;
  readonly question?: Question | undefined;
  readonly save: (version: Version) => Promise<void>;
  readonly cancel: () => void;
  /** What the write is based on. When it changes, the last failure no longer applies. */
  readonly basis: unknown;
  /** Shown when the write's condition failed. The draft stays as it is. */
  readonly conflict: ComponentChildren;
  /** Fields that precede those of the value. */
  readonly children?: ComponentChildren;
}

/** A form for a value, its content type, its TTL and its metadata. */
export function Editor(props: EditorProps): VNode {
  const { draft, onChange, kept, stored, saveLabel, question, save, cancel, basis, conflict, children } =
    props;
  const change = (fields: Partial<Draft>): void => onChange({ ...draft, ...fields });
  const saving = useWrite(kept.address, [basis, kept.value]);
  const submit = async (): Promise<void> => {
    const version = versionOf(draft, stored, Date.now());
    // It counts as unanswered from the start, because a reload would also lose the response.
    kept.setUnanswered([...new Set(kept.unanswered).add(fingerprintOf(version))]);
    try {
      await save(version);
    } catch (error) {
      if (!(error instanceof CircletError && error.outcome === 'unknown'))
        kept.setUnanswered(kept.unanswered);
      throw error;
    }
  };
  const form = useRef<HTMLFormElement>(null);
  useLayoutEffect(() => form.current?.querySelector<HTMLElement>('input, textarea')?.focus(), []);
  useLayoutEffect(() => {
    const area = form.current?.querySelector('textarea');
    if (!(saving.error instanceof JsonFault) || !area) return;
    area.focus();
    area.setSelectionRange(saving.error.at, saving.error.at);
  }, [saving.error]);
  return (
    <DraftForm
      formRef={form}
      class="stack editor"
      kept={kept}
      isBusy={saving.isBusy}
      saveLabel={saveLabel}
      question={question}
      save={() => saving.run(submit)}
      cancel={cancel}
      outcome={
        isConflict(saving.error)
          ? conflict
          : saving.error && <Failure title="Could not save the value." error={saving.error} isDated />
      }
    >
      {children}
      <ContentField content={draft.content} isJson={isJsonType(draft.contentType)} change={change} />
      <div class="row">
        <label class="field">
          Content type
          <input
            value={draft.contentType}
            onInput={({ currentTarget }) => change({ contentType: currentTarget.value })}
          />
        </label>
        <TtlField draft={draft} change={change} />
      </div>
      <label class="field">
        Metadata
        <textarea
          rows={2}
          placeholder="name: value"
          spellcheck={false}
          value={draft.meta}
          onInput={({ currentTarget }) => change({ meta: currentTarget.value })}
        />
      </label>
    </DraftForm>
  );
}

interface TtlFieldProps {
  readonly draft: Draft;
  readonly change: (fields: Partial<Draft>) => void;
}

/** The time left is a placeholder, so that it can count down without disturbing what the user types. */
function TtlField({ draft: { ttl, expiry }, change }: TtlFieldProps): VNode {
  const nowMs = useNow();
  return (
    <label class="field">
      TTL in seconds (0 never expires)
      <input
        inputMode="numeric"
        placeholder={meaningOf(expiry, nowMs)}
        value={ttl}
        onInput={({ currentTarget }) => change({ ttl: currentTarget.value.trim() })}
      />
    </label>
  );
}

function meaningOf(expiry: Draft['expiry'], nowMs: number): string {
  if (expiry === 'default') return "the bucket's default";
  if (expiry === 'never') return 'unchanged: never expires';
  if (secondsLeft(expiry, nowMs) === undefined) return 'run out: enter a new TTL';
  return `unchanged: expires ${formatFromNow(expiry)}`;
}

const FORMS = { text: 'Text', hex: 'Hex', file: 'File' } as const;

interface ContentFieldProps {
  readonly content: Content;
  readonly isJson: boolean;
  readonly change: (fields: Partial<Draft>) => void;
}

function ContentField({ content, isJson, change }: ContentFieldProps): VNode {
  const converting = useAction([content]);
  const openedMs = useRef(performance.now()).current;
  const ignoreSecondEnter = (event: KeyboardEvent): void => {
    if (event.key === 'Enter' && performance.now() - openedMs < LOCKED_MS) event.preventDefault();
  };
  const upload = async (file: File | undefined): Promise<void> => {
    if (file === undefined) return;
    if (file.size > VALUE_BYTES_MAX)
      throw new Error(
        `The file has ${formatBytes(file.size)}, and a value at most ${formatBytes(VALUE_BYTES_MAX)}.`,
      );
    const bytes = new Uint8Array(await file.arrayBuffer());
    change({ content: { as: 'file', bytes }, contentType: file.type || 'application/octet-stream' });
  };
  const isColoured = isJson && content.as === 'text' && content.text.length <= COLOURED_MAX;
  const indent = async (json: Content & { readonly as: 'text' }): Promise<void> => {
    checkJson(json.text);
    change({ content: { ...json, text: indentJson(json.text) } });
  };
  return (
    <>
      {content.as === 'file' ? (
        <label class="field">
          The value has {formatBytes(content.bytes.length)}. Choose a file to replace it.
          <input
            type="file"
            onChange={({ currentTarget }) => converting.run(() => upload(currentTarget.files?.[0]))}
          />
        </label>
      ) : (
        <label class="field">
          Value
          <div class={isColoured ? 'source coloured' : 'source'}>
            {isColoured && (
              <pre aria-hidden="true">
                <ColouredJson text={`${content.text}\n`} />
              </pre>
            )}
            <textarea
              rows={8}
              spellcheck={false}
              value={content.text}
              onKeyDown={ignoreSecondEnter}
              onInput={({ currentTarget }) => change({ content: { ...content, text: currentTarget.value } })}
            />
          </div>
        </label>
      )}
      <div class="row">
        <div class="segmented" role="group" aria-label="Edit as">
          {(Object.keys(FORMS) as Content['as'][]).map((as) => (
            <button
              key={as}
              type="button"
              class="small"
              aria-pressed={as === content.as}
              onClick={() => converting.run(async () => change({ content: convert(content, as) }))}
            >
              {FORMS[as]}
            </button>
          ))}
        </div>
        {isJson && content.as === 'text' && (
          <button type="button" class="small" onClick={() => converting.run(() => indent(content))}>
            Indent
          </button>
        )}
      </div>
      {converting.error && <Failure title="The value stays as it was." error={converting.error} />}
    </>
  );
}
