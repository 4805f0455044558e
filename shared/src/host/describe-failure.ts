import type { Message } from '../protocol/message.ts';
import { publicNameOf } from '../protocol/public-names.ts';

type Fields = Readonly<Record<string, string>>;

interface AnyEvent {
  readonly kind: string;
  readonly message?: Message;
  readonly timer?: { readonly kind?: string };
  readonly request?: { readonly kind?: string };
}

/**
 * Returns the log fields that a bug report needs. `event` is undefined if the commit failed. Of an event they have
 * only its kinds, such as `timer tick`, because the rest can hold keys and values.
 */
export function describeFailure(error: unknown, event: unknown): Fields {
  const { kind, message, timer, request } = (event ?? { kind: 'commit' }) as AnyEvent;
  const detail = message === undefined ? (timer ?? request)?.kind : publicNameOf(message.kind);
  return { ...describeError(error), during: detail === undefined ? kind : `${kind} ${detail}` };
}

export function describeError(error: unknown): Fields {
  if (!(error instanceof Error)) return { error: String(error) };
  return { error: `${error.name}: ${error.message}`, stack: error.stack ?? '' };
}
