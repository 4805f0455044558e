import type { HolderValue } from '../../core/locks/contract.ts';
import { HOLDER_VALUE_BYTES_MAX } from '../../core/locks/holder-value.ts';
import { invalidParameter } from '../../service/problems.ts';
import type { HttpRequest } from '../request.ts';

/** A lock's value travels in a header, because a request for a lock has no body. */
export function lockValueOf(request: HttpRequest): string | undefined {
  const header = request.header('circlet-lock-value');
  if (header === undefined) return undefined;
  const text = decoded(header);
  if (Buffer.byteLength(text) <= HOLDER_VALUE_BYTES_MAX) return text;
  throw invalidParameter(
    'lock_value',
    `The value of a lock may have at most ${HOLDER_VALUE_BYTES_MAX} bytes.`,
  );
}

export function renewedValueOf(request: HttpRequest): HolderValue | undefined {
  const text = lockValueOf(request);
  const sequence = request.header('circlet-lock-sequence');
  if (!sequence) return text === undefined ? undefined : { text, sequence: undefined };
  // Some proxies drop an empty header.
  if (/^\d{1,15}$/.test(sequence)) return { text: text ?? '', sequence: Number(sequence) };
  throw invalidParameter(
    'lock_sequence',
    'Circlet-Lock-Sequence must be a whole number of at most 15 digits.',
  );
}

function decoded(header: string): string {
  try {
    // curl sends UTF-8 unescaped.
    return decodeURIComponent(
      header.replace(/[\x80-\xff]/g, (byte) => `%${byte.charCodeAt(0).toString(16)}`),
    );
  } catch (error) {
    if (!(error instanceof URIError)) throw error;
    throw invalidParameter(
      'lock_value',
      'Circlet-Lock-Value must be percent-encoded UTF-8. Write "%" as "%25".',
    );
  }
}
