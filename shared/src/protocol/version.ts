/**
 * The wire protocol's version, first byte of every frame. `version.test.ts` pins a hash of all schemas: touching one
 * turns it red. Pods refuse frames of another version, so a new number means that clusters are stopped to be upgraded. What is new
 * comes as a message with a new tag instead, which older pods skip: `previous-release.test.ts` holds us to that.
 *
 * 1  first protocol: replica (lead, merge, read, echo), hint, membership, founding, topology
 * 2  anti-entropy (tree*, rows*), the choice of an epoch (epoch*), refilling members (replace, refill*). Pods of version 1
 *    refuse every frame of version 2: a cluster of it is stopped and started anew
 * 3  members that come and go (move in the topology, candidate, change*, moved). Pods of version 2 refuse every frame of it
 * 4  incarnation and waves of a move in the topology; what operators ask of hints (loss*, more of them in the pulse), hints that
 *    are refused; backups (backupAsk, and what became of them in the pulse); reap rounds (reap*, in the topology and the pulse,
 *    folds in states, epochs in contexts); pods that say that their disk is full (tree*), hashes of parts in refills. Pods of
 *    version 3 refuse every frame of it
 * 5  a lead is told the dots that it gave a write (lead.restates), and contexts name the incarnation of the cluster
 *    and up to 6,144 writes; values that expire (lead.ttlSeconds, in states, reapTold.atMs and the topology). Pods of version 4
 *    refuse every frame of it
 * 6  the topology says when all copies of a vnode were lost, and a lead how long a write lives that it has (led.ttlSeconds); answers say of all
 *    siblings whether they are sole. Pods of version 5 refuse every frame of it, and their stores are not read
 *    Added since, and skipped by who does not know them: traced, volunteer, sequencePassed, reapBusy, allowance, oversize, rerouted
 */
export const PROTOCOL_VERSION = 6;
