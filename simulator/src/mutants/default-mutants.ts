import type { Mutant } from './mutant.ts';

/** Bugs that make a request with default settings silently wrong under one fault. */
export const DEFAULT_MUTANTS: readonly Mutant[] = [
  {
    name: 'older-nodes-count-for-touches',
    breaks: 'rule 33: a node that ignores a touch counts towards its W',
    file: 'coordinator/src/core/write/replication.ts',
    from: "this.options.isTouch === true && !env.node(node).peer.can('touch');",
    to: 'false;',
    killedBy: {
      file: 'simulator/src/scenarios/causality/touch.test.ts',
      title:
        'a node that was rolled back to a release without touches does not count towards the W of a touch',
    },
  },
  {
    name: 'rollbacks-go-unnoticed',
    breaks: 'rule 33: a node counts for touches after a rollback',
    file: 'coordinator/src/core/cluster/node-view.ts',
    from: 'this.peer = new Peer();',
    to: '',
    killedBy: {
      file: 'simulator/src/scenarios/causality/touch.test.ts',
      title:
        'a node that was rolled back to a release without touches does not count towards the W of a touch',
    },
  },
  {
    name: 'listings-trust-one-owner',
    breaks: 'a default listing lacks acknowledged keys after a restart',
    file: 'coordinator/src/http/parse/quorum-params.ts',
    from: 'quorumOf({ r, timeout }',
    to: "quorumOf({ r: r ?? 'one', timeout }",
    killedBy: {
      file: 'simulator/src/scenarios/api/listing.test.ts',
      title: 'a default listing has the key that a restarted node has missed',
    },
  },
  {
    name: 'listings-name-claims',
    breaks: 'an incomplete listing names an atomic key that never existed',
    file: 'coordinator/src/http/kv/keys.ts',
    from: 'if (mayBeOnlyClaimed) return undefined;',
    to: 'if (mayBeOnlyClaimed) return this.bareItem(key);',
    killedBy: {
      file: 'simulator/src/scenarios/api/listing.test.ts',
      title: 'an incomplete listing leaves out an atomic key whose only write was refused',
    },
  },
  {
    name: 'patches-replace-each-other',
    breaks: 'rule 23: one of two concurrent patches is lost',
    file: 'coordinator/src/service/buckets/registry.ts',
    from: '? earlier : later;',
    to: '? later : later;',
    killedBy: {
      file: 'simulator/src/scenarios/api/buckets.integration.test.ts',
      title: 'simultaneous patches of different properties through two coordinators both hold',
    },
  },
  {
    name: 'puts-do-not-await-properties',
    breaks: 'rule 23: a put misses the TTL of its bucket while owners are slow',
    file: 'coordinator/src/service/buckets/buckets.ts',
    from: 'if (this.isStale) return undefined;',
    to: '',
    killedBy: {
      file: 'simulator/src/scenarios/api/buckets.integration.test.ts',
      title: 'a put waits for slow owners of the properties, and gets the TTL of its bucket',
    },
  },
];
