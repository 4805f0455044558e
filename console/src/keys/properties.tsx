import type { BucketInfo, BucketProperties, BucketPropertyChanges } from '@circlet/client/index.ts';
import type { ComponentChildren, VNode } from 'preact';
import { useState } from 'preact/hooks';
import { useSession } from '../shell/session.ts';
import { Confirm } from '../ui/confirm.tsx';
import { useAction, useLoad } from '../ui/load.ts';
import { Card, Notice } from '../ui/parts.tsx';
import { Failure, Loaded } from '../ui/states.tsx';
import { AmountField, BYTES, SECONDS } from './amount-field.tsx';

type Name = keyof BucketProperties;
type Value = string | number | boolean;
/** Null removes a property. */
type Changes = Readonly<Partial<Record<Name, Value | null>>>;

/** The properties of a bucket, which must not change while the component is mounted. */
export function Properties({ bucket }: { readonly bucket: string }): VNode {
  const { circlet } = useSession();
  const load = useLoad(
    (signal) => Promise.all([circlet.raw.getBucket(bucket, { signal }), circlet.raw.cluster({ signal })]),
    [circlet],
  );
  const saving = useAction();
  const [isSaved, setSaved] = useState(false);
  const [asked, ask] = useState<Changes>();
  const save = async (changes: Changes): Promise<void> => {
    ask(undefined);
    setSaved(false);
    // The coordinator checks the values, and says what it accepts.
    await circlet.raw.updateBucket(bucket, changes as BucketPropertyChanges);
    setSaved(true);
    load.reload();
  };
  return (
    <Card
      title="Bucket properties"
      hint="These are the defaults for requests to this bucket. Only ttlSeconds and valueBytes apply to its atomic keys."
    >
      <Loaded load={load} what="the properties">
        {([info, { replicas }]) => (
          <Form
            key={info.version}
            info={info}
            replicas={replicas}
            save={(changes) =>
              saving.isBusy || (changes.reconcile === 'lww' ? ask(changes) : saving.run(() => save(changes)))
            }
          />
        )}
      </Loaded>
      {asked && (
        <Confirm
          action="Keep only the latest"
          confirm={() => saving.run(() => save(asked))}
          cancel={() => ask(undefined)}
        >
          With lww, the keys of this bucket lose all concurrent values but the latest.
        </Confirm>
      )}
      {saving.error && <Failure title="Could not save the properties." error={saving.error} />}
      {isSaved && (
        <Notice tone="good" title="The properties are saved.">
          They reach every coordinator within five seconds.
        </Notice>
      )}
    </Card>
  );
}

interface FormProps {
  readonly info: BucketInfo;
  readonly replicas: number;
  /** Gets only the edited properties, so that another's change to the rest survives. */
  readonly save: (changes: Changes) => void;
}

function Form({ info: { bucket, properties }, replicas, save }: FormProps): VNode {
  const mayChange = useSession().may('admin', bucket);
  const [changes, setChanges] = useState<Changes>({});
  const change = (name: Name, value: Value | undefined): void =>
    setChanges({ ...changes, [name]: value ?? null });
  const values = { ...properties, ...changes };
  const onSubmit = (event: Event): void => {
    event.preventDefault();
    save(changes);
  };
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
  const [isModule, setModule] = useState(!['siblings', 'lww'].includes(properties.reconcile ?? 'siblings'));
  return (
    <form onSubmit={onSubmit}>
      <fieldset class="properties" disabled={!mayChange}>
        <Property name="ttlSeconds" meaning="The lifetime of a value that is written without a TTL.">
          <AmountField
            label="ttlSeconds"
            units={SECONDS}
            placeholder="for ever"
            initial={properties.ttlSeconds}
            change={(amount) => change('ttlSeconds', amount)}
          />
        </Property>
        <Property name="valueBytes" meaning="A size limit for new values, below the cluster's.">
          <AmountField
            label="valueBytes"
            units={BYTES}
            placeholder="none"
            initial={properties.valueBytes}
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
        <p>
          {mayChange ? (
            <button type="submit" class="primary" disabled={Object.keys(changes).length === 0}>
              Save the properties
            </button>
          ) : (
            <span class="muted">A change needs the admin right on this bucket.</span>
          )}
        </p>
      </fieldset>
    </form>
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
