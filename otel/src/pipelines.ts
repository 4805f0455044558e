import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';

export interface PipelineBounds {
  /** The unanswered requests of one connection, with the one that is being served. */
  readonly requestsMax: number;
  /** For the waiting requests of all connections. */
  readonly bytesMax: number;
  /** What a connection may hold once that is used up, so that a flood does not disconnect modest clients. */
  readonly ownBytesMax: number;
}

export const DEFAULT_PIPELINE_BOUNDS: PipelineBounds = {
  requestsMax: 1_024,
  bytesMax: 16 * 1024 * 1024,
  ownBytesMax: 16 * 1024,
};

/** The memory of a small request is in the objects around its bytes: its two streams, its strings and its buffers. */
const REQUEST_BYTES = 2_048;
const STRING_BYTES = 32;
const CHUNK_BYTES = 256;

/** What a callback of the HTTP parser returns to stop it. */
const PARSE_ERROR = -1;

export interface PipelineOptions {
  /** Begins a request. The next one of its connection begins when the response has been sent. */
  readonly serve: (incoming: IncomingMessage, outgoing: ServerResponse) => void;
  /** Called for each connection that is closed for exceeding a bound. */
  readonly onDropped?: () => void;
  readonly bounds?: PipelineBounds;
}

interface Waiting {
  readonly incoming: IncomingMessage;
  readonly outgoing: ServerResponse;
  bytes: number;
}

interface Pipeline {
  readonly socket: Socket;
  current: ServerResponse | undefined;
  readonly waiting: Waiting[];
  /** Of the waiting requests. */
  bytes: number;
  /** One function serves all responses of the connection, which spares each request a closure. */
  readonly next: () => void;
}

/**
 * Serves the requests of each connection one after the other. A client may send requests without waiting for their
 * responses, and `node:http` then emits them all at once: a get would overtake the put before it, and thousands would
 * fill the heap behind a response that never ends or is never read.
 *
 * A connection that exceeds a bound is destroyed, because nothing else stops the parser within what it has read. The
 * requests that were still waiting never begin.
 */
export class Pipelines {
  private readonly options: PipelineOptions;
  private readonly bounds: PipelineBounds;
  private readonly bySocket = new WeakMap<Socket, Pipeline>();
  private bytes = 0;

  constructor(options: PipelineOptions) {
    this.options = options;
    this.bounds = options.bounds ?? DEFAULT_PIPELINE_BOUNDS;
  }

  /** The listener for a server's `request` event. */
  readonly add = (incoming: IncomingMessage, outgoing: ServerResponse): void => {
    const { socket } = incoming;
    if (socket.destroyed) return;
    const pipeline = this.bySocket.get(socket) ?? this.track(socket);
    // After `Connection: close`, no response could tell the client what the request did, so it waits for the end.
    if (pipeline.current === undefined && socket.writable) this.begin(pipeline, incoming, outgoing);
    else if (1 + pipeline.waiting.length < this.bounds.requestsMax) this.hold(pipeline, incoming, outgoing);
    else this.drop(pipeline);
  };

  /** Returns whether a request that has fully arrived on the connection still awaits its response. */
  isAwaited(socket: Socket): boolean {
    const { current, waiting = [] } = this.bySocket.get(socket) ?? {};
    return (
      (current?.req.complete === true && !current.writableEnded) ||
      waiting.some(({ incoming }) => incoming.complete)
    );
  }

  private track(socket: Socket): Pipeline {
    const pipeline: Pipeline = {
      socket,
      current: undefined,
      waiting: [],
      bytes: 0,
      next: () => this.next(pipeline),
    };
    this.bySocket.set(socket, pipeline);
    // Not sooner: the server keeps the requests of a destroyed socket until then.
    socket.once('close', () => {
      for (const waiting of pipeline.waiting.splice(0)) this.release(pipeline, waiting);
    });
    return pipeline;
  }

  private begin(pipeline: Pipeline, incoming: IncomingMessage, outgoing: ServerResponse): void {
    pipeline.current = outgoing;
    outgoing.on('close', pipeline.next);
    this.options.serve(incoming, outgoing);
  }

  private next(pipeline: Pipeline): void {
    pipeline.current = undefined;
    const waiting = pipeline.socket.writable ? pipeline.waiting.shift() : undefined;
    if (waiting === undefined) return;
    this.release(pipeline, waiting);
    this.begin(pipeline, waiting.incoming, waiting.outgoing);
  }

  private hold(pipeline: Pipeline, incoming: IncomingMessage, outgoing: ServerResponse): void {
    const waiting: Waiting = { incoming, outgoing, bytes: 0 };
    pipeline.waiting.push(waiting);
    // No event announces what the parser adds to a body that nobody reads yet, and it may do so a byte at a time.
    const push = incoming.push.bind(incoming);
    incoming.push = (chunk: Uint8Array | null): boolean => {
      if (chunk !== null) this.charge(pipeline, waiting, CHUNK_BYTES + chunk.length);
      return push(chunk);
    };
    const { url = '', rawHeaders } = incoming;
    const headBytes = rawHeaders.reduce((sum, text) => sum + STRING_BYTES + text.length, url.length);
    this.charge(pipeline, waiting, REQUEST_BYTES + headBytes);
  }

  private charge(pipeline: Pipeline, waiting: Waiting, bytes: number): void {
    waiting.bytes += bytes;
    pipeline.bytes += bytes;
    this.bytes += bytes;
    if (this.bytes > this.bounds.bytesMax && pipeline.bytes > this.bounds.ownBytesMax) this.drop(pipeline);
  }

  private release(pipeline: Pipeline, { incoming, bytes }: Waiting): void {
    Reflect.deleteProperty(incoming, 'push');
    pipeline.bytes -= bytes;
    this.bytes -= bytes;
  }

  private drop({ socket }: Pipeline): void {
    if (socket.destroyed) return;
    socket.destroy();
    // Deno would parse the rest of what it has read, and keep a thousand more requests until the socket has closed.
    const { parser } = socket as { parser?: { onIncoming: () => number } };
    if ('deno' in process.versions && parser) parser.onIncoming = () => PARSE_ERROR;
    this.options.onDropped?.();
  }
}
