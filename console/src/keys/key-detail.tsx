import { CircletError, type WriteResult } from '@circlet/client/index.ts';
import type { VNode } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { href, Link } from '../shell/router.tsx';
import { useSession } from '../shell/session.ts';
import { useLoad } from '../ui/load.ts';
import { Badge, Card, Notice } from '../ui/parts.tsx';
import { Loaded } from '../ui/states.tsx';
import { TraceLink } from '../ui/trace-link.tsx';
import { type KeyName, keyParams, kindOf } from './address.ts';
import { useKeptDraft } from './kept-drafts.ts';
import { Live } from './live.tsx';
import { Name } from './names.tsx';
import { Replicas } from './replicas.tsx';
import { readKey, stateOf } from './store.ts';
import { Versions } from './versions.tsx';

interface KeyDetailProps {
  /** It must not change while the component is mounted. */
  readonly name: KeyName;
  readonly onWritten: () => void;
}

/** One key: its versions, the ways to change them, and the replicas' answers. */
export function KeyDetail({ name, onWritten }: KeyDetailProps): VNode {
  const { circlet, may } = useSession();
  const [written, setWritten] = useState<{ readonly title: string; readonly traceId: string | undefined }>();
  const explain = may('admin', name.bucket);
  // A write drops the read that it replaced, so that no second write can be based on that read.
  const [writes, setWrites] = useState(0);
  const load = useLoad(
    (signal) => readKey(circlet.raw, name, { explain, signal }),
    [circlet, explain, writes],
  );
  const hasDraft = useKeptDraft(name).value !== undefined;
  const [isAtWork, setAtWork] = useState(false);
  // The page keeps its read while that is right, because the replicas' answers belong to it.
  const latest = useRef({ load, isAtWork });
  latest.current = { load, isAtWork };
  const refreshIfChanged = async (): Promise<void> => {
    // If this read fails, that of the refresh shows why.
    const found = await circlet.raw
      .get(name.bucket, name.key, { atomic: name.atomic })
      .catch(() => undefined);
    const { data, error, refresh } = latest.current.load;
    if (!latest.current.isAtWork && (error || !found || !data || stateOf(found) !== stateOf(data))) refresh();
  };
  const heading = useRef<HTMLHeadingElement>(null);
  const focusHeading = (): void => heading.current?.focus();
  useLayoutEffect(focusHeading, [writes]);
  const explanation = load.error instanceof CircletError ? load.error.explanation : load.data?.explanation;
  const report = (title: string, { traceId }: WriteResult): void => {
    setWritten({ title, traceId });
    setWrites((count) => count + 1);
    onWritten();
  };
  return (
    <>
      <section class="card" aria-label="Key">
        <div class="card-head">
          <h2 ref={heading} tabIndex={-1} class="key-heading">
            <Name text={name.key} />
          </h2>
          <div class="row">
            <Badge tone="plain">{kindOf(name)}</Badge>
            {load.data?.revision !== undefined && (
              <span title="A revision only grows, but it does not count the writes.">
                <Badge tone="info">revision {String(load.data.revision)}</Badge>
              </span>
            )}
            {load.data && (
              <Live
                range={name}
                isPaused={isAtWork}
                hasFailed={load.error !== undefined}
                refresh={() => void refreshIfChanged()}
              />
            )}
            <Link to={href('ring', keyParams(name))}>Show on the ring</Link>
            <button type="button" class="small" onClick={load.reload}>
              Reload
            </button>
          </div>
        </div>
        {written && (
          <Notice tone="good" title={written.title}>
            {written.traceId !== undefined && (
              <>
                Trace <TraceLink id={written.traceId} />
              </>
            )}
          </Notice>
        )}
        {load.data?.degraded && (
          <Notice tone="warn" title="This may be stale.">
            Too few of the key's owners answered, so fallbacks made up the quorum.
          </Notice>
        )}
        <Loaded load={load} what="the key">
          {(read) => (
            <Versions
              name={name}
              read={read}
              reload={load.reload}
              onBegin={() => setWritten(undefined)}
              onCancel={focusHeading}
              onAtWork={setAtWork}
              onWritten={report}
            />
          )}
        </Loaded>
        {hasDraft && load.error && !load.data && (
          <Notice tone="info" title="This tab still has your draft.">
            It shows as soon as the key can be read.
          </Notice>
        )}
      </section>
      {explanation && <Replicas key={explanation.traceId} name={name} explanation={explanation} />}
      {!explain && (
        <Card title="Replicas" hint="The replicas' answers need the admin right on this bucket." />
      )}
    </>
  );
}
