import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { Link, navigate } from '../shell/router.tsx';
import { useSession } from '../shell/session.ts';
import { Card, Notice } from '../ui/parts.tsx';
import { type KeysAddress, keysHref, kindOf } from './address.ts';
import { EMPTY_DRAFT, type Version } from './draft.ts';
import { Editor } from './editor.tsx';
import { createKey } from './store.ts';

interface NewKeyProps {
  readonly address: KeysAddress;
  readonly onWritten: () => void;
}

export function NewKey({ address, onWritten }: NewKeyProps): VNode {
  const { circlet } = useSession();
  const [key, setKey] = useState(address.prefix);
  const [atomic, setAtomic] = useState(address.atomic);
  const name = { bucket: address.bucket, atomic, key };
  // A cursor and a search belong to the list of one kind.
  const link = keysHref(atomic === address.atomic ? { ...address, key, view: '' } : name);
  const save = async (version: Version): Promise<void> => {
    await createKey(circlet.raw, name, version);
    onWritten();
    navigate(link);
  };
  return (
    <Card title={`New ${kindOf(name)} key`}>
      <Editor
        initial={EMPTY_DRAFT}
        saveLabel="Create"
        save={save}
        cancel={() => navigate(keysHref({ ...address, view: '' }))}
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
            onChange={({ currentTarget }) => setAtomic(currentTarget.value === 'atomic')}
          >
            <option value="ordinary">Ordinary: keeps concurrent writes</option>
            <option value="atomic">Atomic: always has one value</option>
          </select>
        </label>
        <label class="field">
          Key
          <input required value={key} onInput={({ currentTarget }) => setKey(currentTarget.value)} />
        </label>
      </Editor>
    </Card>
  );
}
