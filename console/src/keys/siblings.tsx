import type { ReadResult, Sibling } from '@circlet/client/index.ts';
import type { VNode } from 'preact';
import { plural } from '../ui/format.ts';
import { Notice } from '../ui/parts.tsx';
import type { KeyName } from './address.ts';
import { Value } from './value.tsx';

interface SiblingsProps {
  readonly name: KeyName;
  readonly read: ReadResult;
  /** Undefined while the user cannot resolve the siblings. */
  readonly resolve:
    | { readonly keep: (sibling: Sibling) => void; readonly merge: (sibling: Sibling) => void }
    | undefined;
}

/** The concurrent versions of a key, side by side. */
export function Siblings({ name, read: { siblings, omitted, conflict }, resolve }: SiblingsProps): VNode {
  return (
    <>
      <Notice tone="warn" title={`This key has ${plural(siblings.length + omitted, 'sibling')}.`}>
        {conflict === undefined || conflict.reason === 'concurrent_writes'
          ? 'Each was written without knowledge of the others, so the cluster kept them all.'
          : conflict.detail}{' '}
        A write with the context of this read replaces the ones shown here.
        {omitted > 0 &&
          ` ${plural(omitted, 'sibling')} did not fit the response, and will appear after that write.`}
      </Notice>
      <div class="siblings">
        {siblings.map((sibling, at) => (
          <section key={sibling.etag ?? at} class="stack" aria-label={`Sibling ${at + 1}`}>
            <h3>Sibling {at + 1}</h3>
            {sibling.deleted ? (
              <p class="muted value">This sibling is a delete.</p>
            ) : (
              <Value name={name} sibling={sibling} />
            )}
            {resolve && (
              <div class="row">
                <button type="button" onClick={() => resolve.keep(sibling)}>
                  {sibling.deleted ? 'Keep the delete' : 'Keep this one'}
                </button>
                {!sibling.deleted && (
                  <button type="button" onClick={() => resolve.merge(sibling)}>
                    Merge into this one
                  </button>
                )}
              </div>
            )}
          </section>
        ))}
      </div>
    </>
  );
}
