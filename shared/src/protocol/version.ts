/**
 * The wire protocol's version, the first byte of every frame. `version.test.ts` pins a hash of all schemas
 * and fails when one changes. A process refuses frames of any other version, so a new number forces clusters
 * to stop for the upgrade. Add a field (`tail.ts`) or a message instead, which older releases skip;
 * `released-readers.long.test.ts` enforces this.
 *
 * 1  replica requests, heartbeats, hints, SWIM, founding, topology
 * 2  anti-entropy, Paxos, refills
 * 3  membership changes
 * 4  cluster generations, waves, hint discards, backups, reap rounds, full disks
 * 5  reconfirmed writes, generations in contexts, TTLs
 * 6  lost vnodes, TTLs in lead replies, single-attempt masks. Stores of version 5 cannot be read.
 */
export const PROTOCOL_VERSION = 6;
