import type { BucketInfo, BucketProperties } from '@circlet/client/index.ts';
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { useSession } from '../shell/session.ts';
import { useAction, useLoad } from '../ui/load.ts';
import { Card, Notice } from '../ui/parts.tsx';
import { Failure, Loaded } from '../ui/states.tsx';

const COUNTS = ['one', 'quorum', 'all'];

/** Each property with its default, its meaning, and values to suggest. */
const PROPERTIES: readonly (readonly [keyof BucketProperties, string, string, readonly string[]])[] = [
  ['r', 'quorum', 'Replicas that must answer a read.', COUNTS],
  ['w', 'quorum', 'Nodes that must store a write.', COUNTS],
  ['pr', 'none', 'How many of the r must be owners.', COUNTS],
  ['pw', 'none', 'How many of the w must be owners.', COUNTS],
  ['sloppy', 'true', 'Whether a fallback may stand in for an unreachable owner.', ['true', 'false']],
  [
    'reconcile',
    'siblings',
    'siblings keeps concurrent values, lww loses all but the latest, and any other name selects a reconciler.',
    ['siblings', 'lww'],
  ],
  ['ttlSeconds', 'none', 'The lifetime of a value that is written without a TTL.', []],
  ['valueBytes', 'none', "A size limit for new values, below the cluster's.", []],
];

/** The properties of a bucket, which must not change while the component is mounted. */
export function Properties({ bucket }: { readonly bucket: string }): VNode {
  const { circlet } = useSession();
  const load = useLoad((signal) => circlet.raw.getBucket(bucket, { signal }), [circlet]);
  const saving = useAction();
  const [isSaved, setSaved] = useState(false);
  const save = async ({ version }: BucketInfo, properties: BucketProperties): Promise<void> => {
    setSaved(false);
    // The API has no condition for properties. This check misses only a change between the two requests.
    if ((await circlet.raw.getBucket(bucket)).version !== version) {
      load.reload();
      throw new Error('They have changed since you read them. The form now shows the current ones.');
    }
    await circlet.raw.setBucket(bucket, properties);
    setSaved(true);
    load.reload();
  };
  return (
    <Card
      title="Bucket properties"
      hint="These are the defaults for requests to this bucket. Only ttlSeconds and valueBytes apply to its atomic keys."
    >
      <Loaded load={load} what="the properties">
        {(info) => (
          <Form
            key={info.version}
            info={info}
            save={(next) => saving.isBusy || saving.run(() => save(info, next))}
          />
        )}
      </Loaded>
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
  readonly save: (properties: BucketProperties) => void;
}

function Form({ info, save }: FormProps): VNode {
  const mayChange = useSession().may('admin', info.bucket);
  // Only edited fields are kept here, so a property that this page does not know survives a save.
  const [texts, setTexts] = useState<Readonly<Record<string, string>>>({});
  const onSubmit = (event: Event): void => {
    event.preventDefault();
    const edited = Object.entries(texts).map(
      ([name, text]) => [name, propertyOf(name, text.trim())] as const,
    );
    save({ ...info.properties, ...Object.fromEntries(edited) });
  };
  return (
    <form class="stack" onSubmit={onSubmit}>
      <div class="properties">
        {PROPERTIES.map(([name, fallback, meaning, suggestions]) => (
          <div key={name}>
            <label class="mono" for={`property-${name}`}>
              {name}
            </label>
            <input
              id={`property-${name}`}
              list={`values-of-${name}`}
              aria-describedby={`meaning-of-${name}`}
              placeholder={fallback}
              readOnly={!mayChange}
              value={texts[name] ?? String(info.properties[name] ?? '')}
              onInput={({ currentTarget }) => setTexts({ ...texts, [name]: currentTarget.value })}
            />
            <datalist id={`values-of-${name}`}>
              {suggestions.map((value) => (
                <option key={value} value={value} />
              ))}
            </datalist>
            <span id={`meaning-of-${name}`} class="muted">
              {meaning}
            </span>
          </div>
        ))}
      </div>
      <div class="row">
        {mayChange ? (
          <button type="submit" class="primary">
            Save the properties
          </button>
        ) : (
          <span class="muted">A change needs the admin right on this bucket.</span>
        )}
      </div>
    </form>
  );
}

/** Gives a field's text its JSON type. The coordinator checks the result, and says what it accepts. */
function propertyOf(name: string, text: string): string | number | boolean | undefined {
  if (text === '') return undefined;
  if (name === 'reconcile') return text;
  if (text === 'true' || text === 'false') return text === 'true';
  return /^\d+$/.test(text) ? Number(text) : text;
}
