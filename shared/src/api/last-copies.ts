/** The disks that a cluster would be without once it has given up those of some unreachable members. */
export interface DiskLoss {
  /** N. */
  readonly replicas: number;
  /** The members whose disks would be given up now. */
  readonly givenUp: readonly string[];
  /** The members that lost or gave up their disks earlier, and whose copies have not been restored yet. */
  readonly unrestored: readonly string[];
  /** For each of `givenUp`: how many epochs have begun since its last report. */
  readonly missedEpochs: readonly number[];
}

/**
 * Says in a sentence, without its full stop, that these disks could hold every copy of a write that was acknowledged
 * with the default quorum. Returns undefined if they are too few for that.
 *
 * Their vnodes do not matter. Every member is an owner or a fallback of every key, so any W members that are cut off
 * together go on acknowledging writes of all keys (rule 45).
 */
export function lastCopiesWarning(loss: DiskLoss): string | undefined {
  const { replicas, givenUp, unrestored, missedEpochs } = loss;
  // A refill does not wait for a member with which it shares no vnode, and leaves no trace but its two epochs.
  const refilledMeanwhile = Math.floor(Math.max(0, ...missedEpochs) / 2);
  const quorum = Math.floor(replicas / 2) + 1;
  const earlier = unrestored.filter((name) => !givenUp.includes(name));
  const named = givenUp.length + earlier.length;
  if (givenUp.length === 0 || named + refilledMeanwhile < quorum) return undefined;
  const others = [
    ...earlier.map((name) => `the lost disk of ${name}`),
    ...(named < quorum ? ['a disk that may have been replaced during the outage'] : []),
  ];
  const disks = [...givenUp, ...others].join(' and ');
  return `${disks} may have the only copies of acknowledged writes, because a write needs only ${quorum === 1 ? '1 node' : `${quorum} nodes`}`;
}
