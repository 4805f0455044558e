import type { Context } from '@circlet/shared/causality/context.ts';
import type { Condition, WriteKind, Replace } from '../client.ts';

/** What the client and its bucket ask of a write. */
export interface WriteTerms {
  readonly isDelete: boolean;
  readonly context: Context | undefined;
  /** Only beside a context. */
  readonly condition: Condition | undefined;
  readonly replace: Replace | undefined;
  readonly keepsTtl: boolean;
  readonly isLww: boolean;
  /** Returns whether the coordinator has recently confirmed that the bucket is `lww` (rule 23). */
  readonly mayOverwrite: () => boolean;
}

const PLAIN: WriteKind = { kind: 'plain' };
const ALWAYS = (): boolean => true;

/** Decides which kind a write is. */
export function classify(terms: WriteTerms): WriteKind {
  const { isDelete, context, condition, replace } = terms;
  if (isDelete && context === undefined) return { kind: 'blindDelete' };
  if (terms.isLww) {
    const mayReplace = replace === undefined ? terms.mayOverwrite : ALWAYS;
    return context === undefined && mayReplace()
      ? { kind: 'lwwOverwrite', mayReplace }
      : { kind: 'lww', condition };
  }
  if (replace !== undefined) return { kind: 'replace', ...replace };
  if (condition !== undefined) return { kind: 'conditional', condition };
  return terms.keepsTtl ? { kind: 'keepTtl' } : PLAIN;
}
