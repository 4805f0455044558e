import { assert, must } from '@circlet/shared/assert.ts';
import { IDS_PER_PEER, PageAssembler } from '@circlet/shared/protocol/pages.ts';
import type { WireStatePart } from '@circlet/shared/protocol/state-part.ts';
import { clamp } from '../background/budget.ts';
import type { Cycle } from '../effects.ts';
import { REQUEST_BYTES_MIN, REQUESTS_MAX, type RequestWindow, WINDOW_BYTES } from './request-window.ts';
import { partBytes } from './state-parts.ts';

/** Rows that a job wants from one peer. They may take many requests, one after another. */
export interface Fetch {
  readonly peer: string;
  /** Fetches of one vnode do not overlap, or each peer would send its rows. */
  readonly vnode?: number;
}

export interface RowRequest<F extends Fetch> {
  readonly id: number;
  readonly fetch: F;
  readonly pages: PageAssembler;
  /** The job counts here what waits for a slice on this node. Meanwhile the request does not time out. */
  waiting: number;
  /** Since when the peer has owed a response and sent none. */
  silentSinceMs: number;
  receivedBytes: number;
}

export interface RequesterOptions<F extends Fetch> {
  readonly window: RequestWindow;
  readonly firstId: number;
  readonly mayAsk: (peer: string, cycle: Cycle) => boolean;
  readonly send: (cycle: Cycle, request: RowRequest<F>) => void;
  /** Whether a peer can have several requests waiting. */
  readonly takesMany: boolean;
  /** A retry keeps its id, so a response counts however late it is. The job must tell two responses apart. */
  readonly reusesIds?: true;
}

interface Peer<F extends Fetch> {
  readonly name: string;
  /** The unfinished fetches in order, each with the request whose response would count. */
  readonly fetches: Map<F, RowRequest<F> | undefined>;
  /** The requests that take room in the window. */
  readonly open: Map<F, RowRequest<F>>;
  timeoutMs: number;
  hasTimedOut: boolean;
}

/**
 * Asks peers for rows on behalf of hints, a refill or the repair of corrupt rows. It numbers the requests, keeps them
 * within the node's {@link RequestWindow}, and repeats those that time out.
 *
 *     add --> queued --room in the window--> open --finish--> gone
 *                ^------advance, or a timeout---'
 *
 * A job advances a fetch only when it has merged the response, so no peer sends faster than this node stores.
 */
export class Requester<F extends Fetch> {
  private readonly options: RequesterOptions<F>;
  /** The peer that was asked last is at the end. */
  private readonly peers = new Map<string, Peer<F>>();
  private readonly fetchByVnode = new Map<number | undefined, F>();
  /** The size of recent responses, which each open request takes in the window. It rises at once, and falls slowly. */
  private responseBytes = WINDOW_BYTES / 3;
  private openCount = 0;
  private lastId: number;

  constructor(options: RequesterOptions<F>) {
    this.options = options;
    this.lastId = options.firstId;
  }

  /** The number of unfinished fetches. */
  get left(): number {
    return [...this.peers.values()].reduce((sum, { fetches }) => sum + fetches.size, 0);
  }

  /** Queues a fetch for the next `tick`. */
  add(fetch: F): void {
    const { peer: name } = fetch;
    if (!this.peers.has(name))
      this.peers.set(name, {
        name,
        fetches: new Map(),
        open: new Map(),
        timeoutMs: TIMEOUT_MS,
        hasTimedOut: false,
      });
    this.peerOf(fetch).fetches.set(fetch, undefined);
  }

  /** Forgets all fetches, because a new topology changes who must respond. */
  clear(): void {
    this.peers.clear();
    this.fetchByVnode.clear();
    this.setOpenCount(0);
  }

  /** Sends the first requests and the retries. Runs at least once a second. */
  tick(cycle: Cycle): void {
    this.assertSums();
    const { monoMs } = cycle.now;
    for (const peer of this.peers.values()) {
      for (const request of peer.open.values()) {
        if (request.waiting > 0) request.silentSinceMs = monoMs;
        else if (monoMs - request.silentSinceMs >= peer.timeoutMs) this.onTimeout(peer, request);
      }
    }
    for (const [vnode, fetch] of this.fetchByVnode)
      if (!this.options.mayAsk(fetch.peer, cycle)) this.fetchByVnode.delete(vnode);
    this.fillWindow(cycle);
  }

  /** Records the arrival of a page. Returns its request, unless that has ended. */
  onPage(
    { now }: Cycle,
    from: string,
    id: number,
    entries: readonly WireStatePart[],
  ): RowRequest<F> | undefined {
    const peer = this.peers.get(from);
    if (peer === undefined) return undefined;
    const request = [...peer.fetches.values()].find((each) => each?.id === id);
    // A late response shows that the peer is slow rather than gone, so the timeout doubles.
    let { timeoutMs } = peer;
    if (request !== undefined)
      timeoutMs = Math.max(0.75 * timeoutMs, 2 * (now.monoMs - request.silentSinceMs));
    else if (peer.hasTimedOut) timeoutMs *= 2;
    peer.timeoutMs = clamp(timeoutMs, TIMEOUT_MS, TIMEOUT_MS_MAX);
    peer.hasTimedOut = false;
    if (request === undefined) return undefined;
    // A peer responds in order, so the later requests have only been waiting for this one.
    for (const each of peer.open.values()) if (each.id >= id) each.silentSinceMs = now.monoMs;
    for (const entry of entries) request.receivedBytes += partBytes(entry);
    this.responseBytes = Math.max(REQUEST_BYTES_MIN, 0.875 * this.responseBytes, request.receivedBytes);
    return request;
  }

  isOpen(request: RowRequest<F>): boolean {
    return this.peers.get(request.fetch.peer)?.open.get(request.fetch) === request;
  }

  /** Ends the request of a fetch that needs another. */
  advance(cycle: Cycle, fetch: F): void {
    this.close(fetch);
    this.fillWindow(cycle);
  }

  finish(cycle: Cycle, fetch: F): void {
    this.close(fetch);
    this.releaseVnode(fetch);
    this.peerOf(fetch).fetches.delete(fetch);
    this.fillWindow(cycle);
  }

  private onTimeout(peer: Peer<F>, request: RowRequest<F>): void {
    const { fetch } = request;
    peer.hasTimedOut = true;
    this.close(fetch);
    this.releaseVnode(fetch);
    // Other peers get the first chance at the room and the vnode.
    putLast(this.peers, peer.name, peer);
    if (this.options.reusesIds) putLast(peer.fetches, fetch, request);
  }

  private fillWindow(cycle: Cycle): void {
    const { window, mayAsk, send } = this.options;
    const peers = [...this.peers.values()].filter(({ name }) => mayAsk(name, cycle));
    while (peers.length > 0 && window.hasRoomFor(this)) {
      // Taking turns alone would hand the whole window to a silent peer.
      const peer = peers.reduce((best, each) => (each.open.size < best.open.size ? each : best));
      const fetch = this.nextOf(peer);
      if (fetch === undefined) peers.splice(peers.indexOf(peer), 1);
      else send(cycle, this.open(peer, fetch, cycle.now.monoMs));
    }
  }

  private nextOf({ fetches, open }: Peer<F>): F | undefined {
    const { takesMany, reusesIds } = this.options;
    if (open.size >= (takesMany ? REQUESTS_PER_PEER : 1)) return undefined;
    // The peer must still remember every open id, or it could answer a duplicate with other pages (rule 3).
    if (!reusesIds && [...open.values()].some(({ id }) => this.lastId - id >= IDS_PER_PEER / 2))
      return undefined;
    return [...fetches.keys()].find(
      (each) => !open.has(each) && (this.fetchByVnode.get(each.vnode) ?? each) === each,
    );
  }

  private open(peer: Peer<F>, fetch: F, nowMs: number): RowRequest<F> {
    const { id, pages } = peer.fetches.get(fetch) ?? { id: ++this.lastId, pages: new PageAssembler() };
    const request = { id, fetch, pages, waiting: 0, silentSinceMs: nowMs, receivedBytes: 0 };
    peer.fetches.set(fetch, request);
    peer.open.set(fetch, request);
    if (fetch.vnode !== undefined) this.fetchByVnode.set(fetch.vnode, fetch);
    putLast(this.peers, peer.name, peer);
    this.setOpenCount(this.openCount + 1);
    return request;
  }

  private close(fetch: F): void {
    const { fetches, open } = this.peerOf(fetch);
    assert(fetches.has(fetch), 'a finished fetch has no request');
    fetches.set(fetch, undefined);
    if (open.delete(fetch)) this.setOpenCount(this.openCount - 1);
  }

  private releaseVnode(fetch: F): void {
    if (this.fetchByVnode.get(fetch.vnode) === fetch) this.fetchByVnode.delete(fetch.vnode);
  }

  private setOpenCount(count: number): void {
    assert(count <= REQUESTS_MAX, 'the open requests fit the window');
    this.openCount = count;
    this.options.window.set(this, count * this.responseBytes);
  }

  private peerOf({ peer }: F): Peer<F> {
    return must(this.peers.get(peer), 'a fetch was added');
  }

  private assertSums(): void {
    const count = [...this.peers.values()].reduce((sum, { open }) => sum + open.size, 0);
    assert(count === this.openCount, 'the window counts every open request');
    for (const fetch of this.fetchByVnode.values())
      assert(this.peerOf(fetch).fetches.has(fetch), 'a finished fetch holds no vnode');
  }
}

function putLast<Key, Value>(map: Map<Key, Value>, key: Key, value: Value): void {
  map.delete(key);
  map.set(key, value);
}

export const REQUESTS_PER_PEER = 16;
const TIMEOUT_MS = 3_000;
const TIMEOUT_MS_MAX = 48_000;
