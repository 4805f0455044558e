import { connect, type Socket } from 'node:net';

export interface ResponseSummary {
  /** 0 if the connection closed before the response was complete. */
  readonly status: number;
  readonly retryAfterSeconds: number | undefined;
  /** The size of the body, which is discarded. */
  readonly bytes: number;
}

/** Encodes a request, so that it can be built once and sent many times. */
export function requestOf(method: string, path: string, body?: Buffer): readonly Buffer[] {
  const length = body === undefined ? '' : `Content-Length: ${body.length}\r\n`;
  const head = Buffer.from(`${method} ${path} HTTP/1.1\r\nHost: localhost\r\n${length}\r\n`);
  return body === undefined ? [head] : [head, body];
}

const INBOUND = Buffer.allocUnsafe(256 * 1024);

/**
 * One keep-alive connection to a loopback port. All connections read into one buffer and drop response bodies, so thousands of
 * them take little of the CPU that they share with the servers.
 */
export class Connection {
  private readonly port: number;
  private socket: Socket | undefined;
  private settle: ((response: ResponseSummary) => void) | undefined;
  private head = '';
  private response: ResponseSummary | undefined;
  private bytesLeft = 0;

  constructor(port: number) {
    this.port = port;
  }

  /** Sends a request. With `isStalled`, resolves on the response head and reads no further. */
  send(request: readonly Buffer[], isStalled = false): Promise<ResponseSummary> {
    this.socket ??= this.open(isStalled);
    const { socket } = this;
    return new Promise((resolve) => {
      this.settle = resolve;
      this.head = '';
      this.response = undefined;
      for (const piece of request) socket.write(piece);
    });
  }

  close(): void {
    this.socket?.destroy();
  }

  private open(isStalled: boolean): Socket {
    const callback = (length: number) => {
      this.read(length);
      if (this.response === undefined || (this.bytesLeft > 0 && !isStalled)) return true;
      this.settle?.(this.response);
      return !isStalled;
    };
    const onread = { buffer: isStalled ? INBOUND.subarray(0, 4_096) : INBOUND, callback };
    const socket = connect({ host: '127.0.0.1', port: this.port, noDelay: true, onread });
    // The close that follows an error reports it, as status 0.
    socket.on('error', () => socket.destroy());
    socket.on('close', () => {
      this.socket = undefined;
      this.settle?.({ status: 0, retryAfterSeconds: undefined, bytes: 0 });
    });
    return socket;
  }

  private read(length: number): void {
    if (this.response !== undefined) {
      this.bytesLeft -= length;
      return;
    }
    const before = this.head.length;
    const end = INBOUND.subarray(0, length).indexOf('\r\n\r\n');
    this.head += INBOUND.toString('latin1', 0, end < 0 ? length : end + 4);
    const headBytes = this.head.indexOf('\r\n\r\n') + 4;
    if (headBytes < 4) return;
    const bytes = Number(/^content-length: (\d+)/im.exec(this.head)?.[1] ?? 0);
    const retryAfter = /^retry-after: (\d+)/im.exec(this.head)?.[1];
    const retryAfterSeconds = retryAfter === undefined ? undefined : Number(retryAfter);
    this.response = { status: Number(this.head.slice(9, 12)), retryAfterSeconds, bytes };
    this.bytesLeft = bytes - (before + length - headBytes);
  }
}
