/**
 * Reassembles a response that arrives in several messages (rule 3).
 *
 * A request can be answered more than once: after a retry, or by two boots of the responder. The data may change
 * in between, so pages of different responses must never be combined. The caller therefore passes a `response`
 * string that differs whenever the content can: a digest of the content, or the responder's boot if each boot
 * answers a request once ({@link DuplicateFilter}). Pages may arrive in any order, and more than once.
 */
export class PageAssembler<Content = void> {
  private response: string | undefined;
  private count = 0;
  private readonly received = new Map<number, Content>();

  /** Adds a page, discarding those of any other response. Returns whether the response is now complete. */
  add(response: string, index: number, count: number, content: Content): boolean {
    if (index >= count) return false;
    if (response !== this.response || count !== this.count) this.received.clear();
    this.response = response;
    this.count = count;
    this.received.set(index, content);
    return this.received.size === count;
  }

  /** The contents of the pages received so far, in page order. */
  get contents(): readonly Content[] {
    return [...this.received].toSorted(([a], [b]) => a - b).map(([, content]) => content);
  }
}

/** Lets a responder answer each request once, however often the bus delivers it. A retry has a new id. */
export class DuplicateFilter {
  private readonly idsByPeer = new Map<string, readonly number[]>();

  /** Records a request. Returns false if it is a duplicate. */
  add(peer: string, id: number): boolean {
    const ids = this.idsByPeer.get(peer) ?? [];
    if (ids.includes(id)) return false;
    this.idsByPeer.set(peer, [...ids.slice(1 - IDS_PER_PEER), id]);
    return true;
  }
}

/** A duplicate is answered again only if this many other requests of its peer are answered between the copies. */
export const IDS_PER_PEER = 256;
