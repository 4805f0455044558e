/** Receives what {@link InboundSplitter} finds in the stream. */
export interface InboundListener {
  /** Returns the function that takes the payloads of this subscription, or undefined to leave them to `other`. */
  receiverOf(subscription: number): ((payload: Uint8Array) => void) | undefined;
  /** Gets the rest of the stream, byte for byte and in order. */
  other(bytes: Uint8Array): void;
}

/**
 * Takes the messages of chosen subscriptions out of the stream from a NATS server. The stream consists of
 * lines, of which two kinds announce a payload:
 *
 *     MSG  subject subscription [reply] bytes CRLF payload CRLF
 *     HMSG subject subscription [reply] header-bytes bytes CRLF payload CRLF
 *
 * A payload within one chunk is passed on as a view. One that spans chunks is copied once.
 */
export class InboundSplitter {
  private readonly listener: InboundListener;
  /** The start of a line that the last chunk did not end. */
  private partialLine: Uint8Array | undefined;
  private partialPayload: PartialPayload | undefined;

  constructor(listener: InboundListener) {
    this.listener = listener;
  }

  /** Throws if the stream is malformed. It cannot be continued after that. */
  push(bytes: Uint8Array): void {
    const chunk = this.partialLine === undefined ? bytes : concat(this.partialLine, bytes);
    this.partialLine = undefined;
    let at = this.partialPayload === undefined ? 0 : this.fill(this.partialPayload, chunk, 0);
    while (at < chunk.length) {
      const lineEnd = indexAfter(chunk, LF, at, chunk.length);
      if (lineEnd === undefined) {
        this.partialLine = chunk.subarray(at);
        return;
      }
      at = this.take(chunk, at, lineEnd);
    }
  }

  /** Handles one line and as much of its payload as the chunk has. Returns the offset after them. */
  private take(chunk: Uint8Array, start: number, lineEnd: number): number {
    const isPlain = startsWith(chunk, start, 'MSG ');
    const receiver = isPlain ? this.listener.receiverOf(subscriptionOf(chunk, start, lineEnd)) : undefined;
    if (receiver === undefined) this.listener.other(chunk.subarray(start, lineEnd));
    if (!isPlain && !startsWith(chunk, start, 'HMSG ')) return lineEnd;
    const end = lineEnd + payloadBytesOf(chunk, start, lineEnd) + CRLF_BYTES;
    if (end > chunk.length) {
      this.partialPayload = { receiver, bytes: new Uint8Array(end - lineEnd), filled: 0 };
      return this.fill(this.partialPayload, chunk, lineEnd);
    }
    this.deliver(receiver, chunk, lineEnd, end);
    return end;
  }

  private fill(partial: PartialPayload, chunk: Uint8Array, start: number): number {
    const { receiver, bytes } = partial;
    const end = Math.min(chunk.length, start + bytes.length - partial.filled);
    bytes.set(chunk.subarray(start, end), partial.filled);
    partial.filled += end - start;
    if (partial.filled < bytes.length) return end;
    this.partialPayload = undefined;
    this.deliver(receiver, bytes, 0, bytes.length);
    return end;
  }

  private deliver(receiver: Receiver, bytes: Uint8Array, start: number, end: number): void {
    if (bytes[end - 1] !== LF)
      throw new Error('the NATS server sent a payload of another size than it announced');
    if (receiver === undefined) this.listener.other(bytes.subarray(start, end));
    else receiver(new Uint8Array(bytes.buffer, bytes.byteOffset + start, end - start - CRLF_BYTES));
  }
}

type Receiver = ReturnType<InboundListener['receiverOf']>;

interface PartialPayload {
  readonly receiver: Receiver;
  /** Has room for the payload and its CRLF. */
  readonly bytes: Uint8Array;
  filled: number;
}

const LF = 0x0a;
const SPACE = 0x20;
const ZERO = 0x30;
const CRLF_BYTES = 2;
/** No NATS server can be configured to send more. */
const ANNOUNCED_BYTES_MAX = 64 * 1024 * 1024;

function subscriptionOf(line: Uint8Array, start: number, end: number): number {
  const first = indexAfter(line, SPACE, start + 'MSG '.length, end) ?? end;
  return numberAt(line, first, (indexAfter(line, SPACE, first, end) ?? first) - 1);
}

function payloadBytesOf(line: Uint8Array, start: number, end: number): number {
  let first = end - CRLF_BYTES;
  while (first > start && line[first - 1] !== SPACE) first--;
  const bytes = numberAt(line, first, end - CRLF_BYTES);
  if (bytes > ANNOUNCED_BYTES_MAX) throw new Error(`the NATS server announced a payload of ${bytes} bytes`);
  return bytes;
}

function numberAt(line: Uint8Array, start: number, end: number): number {
  let isValid = start < end;
  let number = 0;
  for (let i = start; i < end; i++) {
    const digit = (line[i] as number) - ZERO;
    isValid &&= digit >= 0 && digit <= 9;
    number = number * 10 + digit;
  }
  if (!isValid) throw new Error('the NATS server sent a malformed MSG line');
  return number;
}

/** Returns the offset after the first occurrence of `byte`. */
function indexAfter(bytes: Uint8Array, byte: number, start: number, end: number): number | undefined {
  for (let i = start; i < end; i++) if (bytes[i] === byte) return i + 1;
  return undefined;
}

function startsWith(bytes: Uint8Array, start: number, text: string): boolean {
  for (let i = 0; i < text.length; i++) if (bytes[start + i] !== text.charCodeAt(i)) return false;
  return true;
}

function concat(first: Uint8Array, second: Uint8Array): Uint8Array {
  const both = new Uint8Array(first.length + second.length);
  both.set(first);
  both.set(second, first.length);
  return both;
}
