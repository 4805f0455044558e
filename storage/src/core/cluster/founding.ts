import { must } from '@circlet/shared/assert.ts';
import { Reader, Writer } from '@circlet/shared/codec/bytes.ts';
import { id, struct } from '@circlet/shared/codec/schema.ts';
import type { SipKey } from '@circlet/shared/hash/siphash.ts';
import {
  configDigest,
  type FoundingConfig,
  foundTopology,
  hasValidSeal,
  type Presence,
  type Roster,
  rosterDigest,
  rosterSchema,
  withSeal,
  UNSIGNED,
} from '@circlet/shared/ring/founding.ts';
import type { Topology } from '@circlet/shared/ring/topology.ts';
import type { Store } from '../store/store.ts';

/**
 * This node's part in founding a cluster (rule 12). It learns the disk id of every initial member, durably
 * signs that roster once, and waits until all others have signed the same one. Only a store that never held a
 * topology takes part.
 */
export class Founding {
  private readonly store: Store;
  private readonly key: SipKey;
  private readonly config: FoundingConfig;
  private readonly self: string;
  private readonly configDigest: string;
  private readonly disks = new Map<string, string>();
  private readonly signers = new Set<string>();
  private readonly maySign: (roster: Roster) => boolean;
  private signed: { readonly roster: Roster; readonly digest: string } | undefined;

  /** Throws {@link FoundingRefused} when this store signed for another configuration, or this node is not in it. */
  constructor(
    store: Store,
    key: SipKey,
    config: FoundingConfig,
    self: string,
    maySign: Founding['maySign'] = () => true,
  ) {
    if (!config.members.some((member) => member.name === self)) {
      throw new FoundingRefused(
        `${self} is not among the initial members: it can only join an existing cluster`,
      );
    }
    this.store = store;
    this.key = key;
    this.config = config;
    this.self = self;
    this.maySign = maySign;
    this.configDigest = configDigest(key, config);
    this.disks.set(self, store.disk);
    this.restore();
    this.signIfAllPresent();
  }

  get others(): readonly string[] {
    return this.config.members.map((member) => member.name).filter((name) => name !== this.self);
  }

  /**
   * This node's announcement to the other founders. A signature in it is committed before the announcement is
   * sent.
   */
  get presence(): Presence {
    const { configDigest: config, self: name, signed } = this;
    return withSeal(this.key, { config, name, disk: this.store.disk, roster: signed?.digest ?? UNSIGNED });
  }

  /** Handles another founder's announcement. The caller logs any result but `taken` as a warning. */
  receive(
    from: string,
    presence: Presence,
  ): 'taken' | 'forged' | 'other configuration' | 'other disk' | 'other roster' {
    if (presence.name !== from || !hasValidSeal(this.key, presence)) return 'forged';
    if (presence.config !== this.configDigest) return 'other configuration';
    if (this.signed === undefined) {
      this.disks.set(from, presence.disk);
      this.signIfAllPresent();
    }
    if (this.disks.get(from) !== presence.disk) return 'other disk';
    if (presence.roster === UNSIGNED) return 'taken';
    if (this.signed !== undefined && presence.roster !== this.signed.digest) return 'other roster';
    if (this.signed !== undefined) this.signers.add(from);
    return 'taken';
  }

  /** Returns epoch 1 once all initial members have signed the same roster as this node. */
  topology(): Topology | undefined {
    const { signed } = this;
    if (signed === undefined || this.config.members.some(({ name }) => !this.signers.has(name)))
      return undefined;
    return foundTopology(this.key, this.config, signed.roster);
  }

  /** Signs once every founder has announced its disk. `maySign` must agree. */
  signIfAllPresent(): void {
    const { members } = this.config;
    if (this.signed !== undefined || members.some(({ name }) => !this.disks.has(name))) return;
    const roster = members.map(({ name }) =>
      must(this.disks.get(name), 'every initial member has announced its disk'),
    );
    if (!this.maySign(roster)) return;
    const writer = new Writer();
    signature.write(writer, { config: this.configDigest, roster });
    this.store.writeMeta('signature', writer.finish());
    this.accept(roster);
  }

  private restore(): void {
    const stored = this.store.readMeta('signature');
    if (stored === undefined) return;
    const { config, roster } = signature.read(new Reader(stored));
    if (config !== this.configDigest) {
      throw new FoundingRefused(
        'this store was created with other initial members, vnodes, replicas or cluster key: ' +
          'restore that configuration, or start with an empty data directory',
      );
    }
    this.config.members.forEach(({ name }, i) =>
      this.disks.set(name, must(roster[i], 'a signed roster has a disk for every member')),
    );
    this.accept(roster);
  }

  private accept(roster: Roster): void {
    this.signed = { roster, digest: rosterDigest(this.key, this.config, roster) };
    this.signers.add(this.self);
  }
}

export class FoundingRefused extends Error {
  override name = 'FoundingRefused';
}

const signature = struct({ config: id(16), roster: rosterSchema });
