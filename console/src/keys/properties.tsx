import type { BucketProperties, BucketPropertyChanges } from '@circlet/client/index.ts';
import type { ComponentChildren, VNode } from 'preact';
import { useState } from 'preact/hooks';
import { useKeptState } from '../shell/kept.ts';
import { navigate } from '../shell/router.tsx';
import { useSession } from '../shell/session.ts';
import { useLoad } from '../ui/load.ts';
import { Card, Notice } from '../ui/parts.tsx';
import { Failure, Loaded } from '../ui/states.tsx';
import { type KeysAddress, keysHref } from './address.ts';
import { AmountField, BYTES, SECONDS } from './amount-field.tsx';
import { DraftForm, type Question } from './draft-form.tsx';
import { useKeptDraft } from './kept-drafts.ts';
import { useWrite } from './writes.tsx';

type Name = keyof BucketProperties;
type Value = string | number | boolean;
/** Only the edited properties, so that another's change to the rest survives. Null removes a property. */
type Changes = Readonly<Partial<Record<Name, Value | null>>>;

const LWW: Question = {
  action: 'Keep only the latest',
  text: 'With lww, the keys of this bucket lose all concurrent values but the latest.',
};

/** The properties of a bucket, which must not change while the component is mounted. */
export function Properties({ address }: { readonly address: KeysAddress }): VNode {
  const { bucket } = address;
  const { circlet, may } = useSession();
  const kept = useKeptDraft<Changes>({ bucket, view: 'properties' });
  const changes = kept.value;
  // A save drops the properties that it has replaced, even if the user has left and returned meanwhile.
  const [saves, setSaves] = useKeptState(`saves of the properties of ${bucket}`, 0);
  const load = useLoad(
    (signal) => Promise.all([circlet.raw.getBucket(bucket, { signal }), circlet.raw.cluster({ signal })]),
    [circlet, saves],
  );
  const saving = useWrite(kept.address, [changes]);
  const [isSaved, setSaved] = useState(false);
  const save = async (): Promise<void> => {
    // The coordinator checks the values, and says what it accepts.
    await circlet.raw.updateBucket(bucket, changes as BucketPropertyChanges);
    kept.set(undefined);
    setSaves(saves + 1);
    setSaved(true);
  };
  const cancel = (): void => {
    kept.set(undefined);
    navigate(keysHref({ ...address, view: '' }));
  };
  return (
    <Card
      title="Bucket properties"
      hint="These are the defaults for requests to this bucket. Only ttlSeconds and valueBytes apply to its atomic keys."
    >
      <Loaded load={load} what="the properties">
        {([{ properties }, { replicas }]) => (
          <DraftForm
            class="properties"
            kept={kept}
            refusal={may('admin', bucket) ? undefined : 'A change needs the admin right on this bucket.'}
            isBusy={saving.isBusy}
            saveLabel="Save the properties"
            question={changes?.reconcile === 'lww' ? LWW : undefined}
            save={changes && (() => saving.run(save))}
            cancel={cancel}
            outcome={
              saving.error && <Failure title="Could not save the properties." error={saving.error} isDated />
            }
          >
            <Fields
              values={{ ...properties, ...changes }}
              replicas={replicas}
              change={(name, value) => kept.set({ ...changes, [name]: value ?? null })}
            />
          </DraftForm>
        )}
      </Loaded>
      {isSaved && changes === undefined && (
        <Notice tone="good" title="The properties are saved.">
          They reach every coordinator within five seconds.
        </Notice>
      )}
    </Card>
  );
}

interface FieldsProps {
  readonly values: Readonly<Partial<Record<Name, Value | null | undefined>>>;
  readonly replicas: number;
  readonly change: (name: Name, value: Value | undefined) => void;
}

function Fields({ values, replicas, change }: FieldsProps): VNode {
  const amountOf = (name: Name): number | undefined =>
    typeof values[name] === 'number' ? values[name] : undefined;
  const choice = (name: Name, unset: string, choices: readonly Value[]): VNode => (
    <select
      aria-label={name}
      value={String(values[name] ?? '')}
      onChange={({ currentTarget }) =>
        change(
          name,
          choices.find((each) => String(each) === currentTarget.value),
        )
      }
    >
      <option value="">default ({unset})</option>
      {choices.map((each) => (
        <option key={each} value={String(each)}>
          {String(each)}
        </option>
      ))}
    </select>
  );
  const counts = ['one', 'quorum', 'all', ...Array.from({ length: replicas }, (_, i) => i + 1)];
  const { reconcile } = values;
  const [isModule, setModule] = useState(!['siblings', 'lww'].includes(String(reconcile ?? 'siblings')));
  return (
    <>
      <Property name="ttlSeconds" meaning="The lifetime of a value that is written without a TTL.">
        <AmountField
          label="ttlSeconds"
          units={SECONDS}
          placeholder="for ever"
          initial={amountOf('ttlSeconds')}
          change={(amount) => change('ttlSeconds', amount)}
        />
      </Property>
      <Property name="valueBytes" meaning="A size limit for new values, below the cluster's.">
        <AmountField
          label="valueBytes"
          units={BYTES}
          placeholder="none"
          initial={amountOf('valueBytes')}
          change={(amount) => change('valueBytes', amount)}
        />
      </Property>
      <Property
        name="reconcile"
        meaning="What becomes of concurrent values. With lww, all but the latest are lost."
      >
        <select
          aria-label="reconcile"
          value={isModule ? 'module' : String(reconcile ?? 'siblings')}
          onChange={({ currentTarget: { value } }) => {
            setModule(value === 'module');
            change('reconcile', value === 'module' ? '' : value);
          }}
        >
          <option value="siblings">siblings: keep them all</option>
          <option value="lww">lww: keep the latest</option>
          <option value="module">a reconciler merges them</option>
        </select>
        {isModule && (
          <input
            required
            aria-label="Name of the reconciler"
            placeholder="its name"
            value={String(reconcile)}
            onInput={({ currentTarget }) => change('reconcile', currentTarget.value)}
          />
        )}
      </Property>
      <Property name="r" meaning="Replicas that must answer a read.">
        {choice('r', 'quorum', counts)}
      </Property>
      <Property name="w" meaning="Nodes that must store a write.">
        {choice('w', 'quorum', counts)}
      </Property>
      <Property name="pr" meaning="How many of the r must be owners.">
        {choice('pr', 'none', counts)}
      </Property>
      <Property name="pw" meaning="How many of the w must be owners.">
        {choice('pw', 'none', counts)}
      </Property>
      <Property name="sloppy" meaning="Whether a fallback may stand in for an unreachable owner.">
        {choice('sloppy', 'true', [true, false])}
      </Property>
    </>
  );
}

interface PropertyProps {
  readonly name: Name;
  readonly meaning: string;
  readonly children: ComponentChildren;
}

function Property({ name, meaning, children }: PropertyProps): VNode {
  return (
    <div>
      <code>{name}</code>
      <div class="stack">{children}</div>
      <span class="muted">{meaning}</span>
    </div>
  );
}
