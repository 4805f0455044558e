/**
 * The wire protocol's version, the first byte of every frame. `version.test.ts` pins a hash of all schemas
 * and fails when one changes. A process refuses frames of any other version, so a new number forces clusters
 * to stop for the upgrade. Add a message with a new tag instead, which older releases skip;
 * `releases.test.ts` enforces this.
 *
 * 1  replica requests, heartbeats, hints, SWIM, founding, topology
 * 2  anti-entropy, Paxos, refills
 * 3  membership changes
 * 4  cluster generations, waves, hint discards, backups, reap rounds, full disks
 * 5  reconfirmed writes, generations in contexts, TTLs
 * 6  lost vnodes, TTLs in lead replies, single-attempt masks. Stores of version 5 cannot be read.
 *
 * Messages added within version 6, which a peer may not know: traced, volunteer, sequencePassed, reapBusy,
 * allowance, oversize, rerouted, propose, proposeReply, vote, voteReply, walTruncated, majorityLost,
 * backupHold, backupListRequest, backupListResponse, pushRequest, pushGrant, refillLeaves, proposeTtl, browse,
 * usageRequest, usageResponse, liveKeys, changes, changed, replicasRequest, releaseRequest, releaseResponse,
 * diskMark, diskMarkAck, clusterBackups, lastBackups, allHolds, sweepPoll, sweepPollAck, sweepCheck, sweepAck,
 * sweepFree, sweepAtomic, runningJobs, bucketsChanged, siblingLeft, eventsRequest, eventsResponse, reportRequest,
 * reportResponse, removeRequest, removalSupport, draining, hintedVnodes, farServer, sweepQuery.
 */
export const PROTOCOL_VERSION = 6;
