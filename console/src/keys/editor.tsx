import type { ComponentChildren, VNode } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { formatBytes } from '../ui/format.ts';
import { useAction } from '../ui/load.ts';
import { Failure } from '../ui/states.tsx';
import { COLOURED_MAX, ColouredJson } from './coloured-json.tsx';
import { type Content, convert, type Draft, type Version, versionOf } from './draft.ts';
import { indentJson, isJsonType } from './formats.ts';
import { checkJson, JsonFault } from './json-fault.ts';
import { isConflict } from './store.ts';
import { useWrite } from './use-write.ts';

interface EditorProps {
  readonly initial: Draft;
  readonly saveLabel: string;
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
export function Editor({ initial, saveLabel, save, cancel, basis, conflict, children }: EditorProps): VNode {
  const [draft, setDraft] = useState(initial);
  const change = (fields: Partial<Draft>): void => setDraft((last) => ({ ...last, ...fields }));
  const saving = useWrite(basis);
  const form = useRef<HTMLFormElement>(null);
  useLayoutEffect(() => form.current?.querySelector<HTMLElement>('input, textarea')?.focus(), []);
  useLayoutEffect(() => {
    const area = form.current?.querySelector('textarea');
    if (!(saving.error instanceof JsonFault) || !area) return;
    area.focus();
    area.setSelectionRange(saving.error.at, saving.error.at);
  }, [saving.error]);
  const onSubmit = (event: Event): void => {
    event.preventDefault();
    if (!saving.isBusy) saving.run(async () => await save(versionOf(draft, Date.now())));
  };
  return (
    <form ref={form} class="stack editor" onSubmit={onSubmit}>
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
        <label class="field">
          TTL in seconds (0 never expires)
          <input
            inputMode="numeric"
            placeholder="the bucket's default"
            value={draft.ttl}
            onInput={({ currentTarget }) => change({ ttl: currentTarget.value.trim() })}
          />
        </label>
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
      {saving.error &&
        (isConflict(saving.error) ? (
          conflict
        ) : (
          <Failure title="Could not save the value." error={saving.error} />
        ))}
      <div class="row">
        <button type="submit" class="primary">
          {saving.isBusy ? 'Saving…' : saveLabel}
        </button>
        <button type="button" onClick={cancel}>
          Cancel
        </button>
      </div>
    </form>
  );
}

const FORMS = { text: 'Text', hex: 'Hex', file: 'File' } as const;

interface ContentFieldProps {
  readonly content: Content;
  readonly isJson: boolean;
  readonly change: (fields: Partial<Draft>) => void;
}

function ContentField({ content, isJson, change }: ContentFieldProps): VNode {
  const converting = useAction();
  const upload = async (file: File | undefined): Promise<void> => {
    if (file === undefined) return;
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
