import { closeSync, constants, openSync, readSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import type { ConnectOptions, Transport } from '@circlet/client/index.ts';
import { fetchTransport } from '@circlet/client/transport/fetch-transport.ts';
import { nodeTransport } from '@circlet/client/transport/node-transport.ts';
import { fileFailure } from '../output/failure.ts';
import { sayWarning } from '../output/terminal.ts';

/** The pipes of a shell, such as `<(COMMAND)`, which give their content only once. */
const UNNAMED = /^\/(?:dev\/(?:stdin|fd\/)|proc\/)/;
/** A program that has written one token may never write another. */
const WAIT_MS = 3_000;
const POLL_MS = 20;

interface Request {
  readonly headers: Readonly<Record<string, string>>;
}

/** The token from a pipe. When the cluster refuses it, a named pipe is read again, and the request is sent with the new token. */
export class TokenPipe {
  private readonly path: string;
  private token: string;
  private reading: Promise<void> | undefined;

  constructor(path: string, token: string) {
    this.path = path;
    this.token = token;
  }

  get credentials(): Pick<ConnectOptions, 'token' | 'transport'> {
    if (UNNAMED.test(this.path)) return { token: this.token };
    const plain = nodeTransport() ?? fetchTransport(undefined);
    const transport: Transport = {
      ...plain,
      send: this.renewing((request) => plain.send(request)),
      ...(plain.stream && { stream: this.renewing(plain.stream.bind(plain)) }),
    };
    return { token: () => this.token, transport };
  }

  private renewing<In extends Request, Out extends { readonly status: number }>(
    exchange: (request: In) => Promise<Out>,
  ): (request: In) => Promise<Out> {
    return async (request) => {
      const response = await exchange(request);
      if (response.status !== 401) return response;
      const isStale = () => request.headers['authorization'] !== `Bearer ${this.token}`;
      if (!isStale()) await (this.reading ??= this.readAgain().finally(() => (this.reading = undefined)));
      if (!isStale()) return response;
      return await exchange({
        ...request,
        headers: { ...request.headers, authorization: `Bearer ${this.token}` },
      });
    };
  }

  private async readAgain(): Promise<void> {
    try {
      const text = (await readPipe(this.path)).trim();
      if (/^[\x21-\x7e]+$/.test(text)) this.token = text;
    } catch (error) {
      sayWarning(fileFailure(`read the token in ${this.path}`, error).message);
    }
  }
}

/** Polls, because a read that blocks would keep the process from exiting. Returns no text if no writer finishes in time. */
async function readPipe(path: string): Promise<string> {
  const pipe = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK);
  const buffer = Buffer.alloc(64 * 1024);
  try {
    let length = 0;
    for (const endMs = performance.now() + WAIT_MS; performance.now() < endMs; await sleep(POLL_MS)) {
      const read = readNow(pipe, buffer.subarray(length));
      length += read ?? 0;
      if (read === 0 && length > 0) return buffer.toString('utf8', 0, length);
    }
    return '';
  } finally {
    closeSync(pipe);
  }
}

/** Returns 0 while the pipe has no writer, and undefined while its writer has nothing to read. */
function readNow(pipe: number, into: Buffer): number | undefined {
  try {
    return readSync(pipe, into);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EAGAIN') return undefined;
    throw error;
  }
}
