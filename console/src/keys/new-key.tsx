import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { Link, navigate } from '../shell/router.tsx';
import { useSession } from '../shell/session.ts';
import { Card, Notice } from '../ui/parts.tsx';
import { type KeysAddress, keysHref } from './address.ts';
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
  const link = keysHref({ ...address, key, view: '' });
  const save = async (version: Version): Promise<void> => {
    await createKey(circlet.raw, { ...address, key }, version);
    onWritten();
    navigate(link);
  };
  return (
    <Card title={address.atomic ? 'New atomic key' : 'New key'}>
      <Editor
        initial={EMPTY_DRAFT}
        saveLabel="Create"
        save={save}
        cancel={() => navigate(keysHref({ ...address, view: '' }))}
        basis={key}
        conflict={
          <Notice tone="bad" title="Nothing was written, because this key already has a value.">
            <Link to={link}>Open the key</Link>
          </Notice>
        }
      >
        <label class="field">
          Key
          <input required value={key} onInput={({ currentTarget }) => setKey(currentTarget.value)} />
        </label>
      </Editor>
    </Card>
  );
}
