import { fromLatin1, latin1 } from '@circlet/shared/codec/bytes.ts';
import type { Changed, Changes } from '@circlet/shared/protocol/coordinator-node/changes.ts';
import type { Message } from '@circlet/shared/protocol/message.ts';
import { PairMap } from '../world/pair-map.ts';
import type { Frame } from '../world/tap.ts';
import type { Copies } from './copies.ts';
import type { Blame } from './key-ledger.ts';
import { ownersIn } from './topologies.ts';

interface Request {
  readonly key: string;
  readonly isPrefix: boolean;
  readonly since: number;
}

/**
 * Checks that a node reports every row that its new position covers (rule 35). A watcher would miss a change only
 * if all owners left it out at once.
 */
export class ChangeReports {
  private readonly copies: Copies;
  private readonly bootOf: (pod: string) => string | undefined;
  private readonly blame: Blame;
  /** By coordinator boot and request id. */
  private readonly requests = new PairMap<string | undefined, number, Request>();
  /** The keys of the earlier pages of each scan. */
  private readonly scanned = new Map<string, Set<string>>();

  constructor(copies: Copies, bootOf: ChangeReports['bootOf'], blame: Blame) {
    this.copies = copies;
    this.bootOf = bootOf;
    this.blame = blame;
  }

  onMessage(message: Message, frame: Frame): void {
    if (message.kind === 'changes') this.onRequest(message, frame);
    if (message.kind === 'changed') this.onReply(message, frame);
  }

  private onRequest({ id, key, isPrefix, since }: Changes, { header }: Frame): void {
    if (since !== undefined)
      this.requests.set(header.boot, id, { key: latin1(key), isPrefix, since: since.stamp });
  }

  private onReply({ id, status, keys, position, scan }: Changed, { from, header }: Frame): void {
    const request = this.requests.get(header.toBoot, id);
    if (request === undefined || status === 'lost' || status === 'reaped') return;
    // A scan keeps its position until its last page. A request that was held begins one later than it asked.
    const since = scan === undefined ? request.since : position.stamp;
    const scanId = [from, request.key, request.isPrefix, since].join();
    const reported = new Set([...(this.scanned.get(scanId) ?? []), ...keys.map(({ key }) => latin1(key))]);
    if (scan !== undefined) this.scanned.set(scanId, reported);
    const ring = this.copies.topologies.of(from);
    // The disk or the owners may have changed while the reply was in flight.
    if (header.boot !== this.bootOf(from) || ring?.topology.epoch !== header.epoch) return;
    for (const [name, { stamp }] of this.copies.diskOf(from).rows) {
      if (stamp <= request.since || stamp > position.stamp || reported.has(name)) continue;
      const isWatched = request.isPrefix ? name.startsWith(request.key) : name === request.key;
      if (isWatched && ownersIn(ring, fromLatin1(name)).includes(from))
        this.blame('I17', `${from} gave a position that covers a change which it has not reported`);
    }
  }
}
