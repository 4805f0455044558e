import type { VNode } from 'preact';
import { currentAddress, Link, navigate } from '../shell/router.tsx';
import { useSession } from '../shell/session.ts';
import { Card, Notice } from '../ui/parts.tsx';
import { type KeysAddress, keysHref, kindOf } from './address.ts';
import { type Draft, EMPTY_DRAFT, type Version } from './draft.ts';
import { Editor } from './editor.tsx';
import { useKeptDraft } from './kept-drafts.ts';
import { whyNoEditor } from './rights.ts';
import { putKey } from './store.ts';

interface NewKeyProps {
  readonly address: KeysAddress;
  readonly onWritten: () => void;
}

interface Fields {
  readonly key: string;
  readonly atomic: boolean;
  readonly draft: Draft;
}

export function NewKey({ address, onWritten }: NewKeyProps): VNode {
  const session = useSession();
  const { bucket, prefix } = address;
  const kept = useKeptDraft<Fields>({ bucket, atomic: address.atomic, prefix, view: 'new' });
  const fields = kept.value ?? { key: prefix, atomic: address.atomic, draft: EMPTY_DRAFT };
  const change = (changed: Partial<Fields>): void => kept.set({ ...fields, ...changed });
  const { key, atomic } = fields;
  const name = { bucket, atomic, key };
  // A cursor and a search belong to the list of one kind.
  const link = keysHref(atomic === address.atomic ? { ...address, key, view: '' } : name);
  const cancel = (): void => {
    kept.set(undefined);
    navigate(keysHref({ ...address, view: '' }));
  };
  const save = async (version: Version): Promise<void> => {
    const start = currentAddress();
    await putKey(session.circlet.raw, name, undefined, version, kept.unanswered);
    onWritten();
    kept.set(undefined);
    if (currentAddress() === start) navigate(link);
  };
  const title = `New ${kindOf(name)} key`;
  const refusal = whyNoEditor(session, bucket);
  if (refusal !== undefined) return <Card title={title} hint={refusal} />;
  return (
    <Card title={title}>
      <Editor
        draft={fields.draft}
        onChange={(draft) => change({ draft })}
        kept={kept}
        stored={[]}
        saveLabel="Create"
        save={save}
        cancel={cancel}
        basis={link}
        conflict={
          <Notice tone="bad" title="Nothing was written, because this key already has a value.">
            <Link to={link}>Open the key</Link>
          </Notice>
        }
      >
        <label class="field">
          Kind
          <select
            value={kindOf(name)}
            onChange={({ currentTarget }) => change({ atomic: currentTarget.value === 'atomic' })}
          >
            <option value="ordinary">Ordinary: keeps concurrent writes</option>
            <option value="atomic">Atomic: always has one value</option>
          </select>
        </label>
        <label class="field">
          Key
          <input required value={key} onInput={({ currentTarget }) => change({ key: currentTarget.value })} />
        </label>
      </Editor>
    </Card>
  );
}
