/** Says what keeps the members from changing, and what to do about it. `circlet status` and refusals use the same words. */

export interface AdvisedNode {
  readonly name: string;
  readonly state: string;
  readonly status: string;
  readonly ready?: boolean | null | undefined;
  readonly removed?: true | undefined;
  readonly diskFull?: true | undefined;
  readonly readOnly?: true | undefined;
}

export interface AdvisedCluster {
  readonly replicas: number;
  readonly replicasChange?: { readonly to: number } | undefined;
  readonly platform?: string | undefined;
  readonly unavailable?: { readonly read: number } | undefined;
}

const isDown = ({ status, removed }: AdvisedNode): boolean => status === 'down' && removed !== true;

const OBSTACLES = [
  { holds: isDown, label: 'down', remedy: 'Start the nodes that are down, on their own disks.' },
  {
    holds: ({ ready }: AdvisedNode) => ready === false,
    label: 'not ready',
    remedy:
      'Wait for nodes that have just started. If they run on empty disks, stop them all, and put their own disks back.',
  },
  {
    holds: ({ readOnly }: AdvisedNode) => readOnly === true,
    label: 'disk full or store missing',
    remedy: 'Give the nodes that cannot write room, or put their files back.',
  },
];

/** Returns the cause and the remedy if too few members can vote for any change. */
export function missingMajority(nodes: readonly AdvisedNode[]): string | undefined {
  const voters = nodes.filter(({ state, removed }) => state !== 'joining' && removed !== true);
  const able = voters.filter((node) => !OBSTACLES.some(({ holds }) => holds(node)));
  if (2 * able.length > voters.length || voters.length === 0) return undefined;
  const present = OBSTACLES.filter(({ holds }) => voters.some(holds));
  const causes = present.map(({ holds, label }) => `${label}: ${namesOf(voters.filter(holds)).join(', ')}`);
  return [
    `Every change needs a majority of the ${voters.length} members, and only ${able.length} can vote (${causes.join('; ')}).`,
    ...present.map(({ remedy }) => remedy),
    'If half of the disks are lost for good, follow "Half of the members are lost" in docs/operations/recovery.md.',
  ].join(' ');
}

/** Returns the remedies for the members that no change can finish without. A command that it names is accepted. */
export function adviceOnMembers(cluster: AdvisedCluster, nodes: readonly AdvisedNode[]): string[] {
  const dead = namesOf(nodes.filter(isDown));
  const advice =
    dead.length > 0 && cluster.platform === 'kubernetes'
      ? [
          `"kubectl -n NAMESPACE describe pod ${dead.join(' ')}" says why a pod is down. One that crashes or waits needs no replacement.`,
        ]
      : [];
  const noMajority = missingMajority(nodes);
  if (noMajority !== undefined) return [...advice, noMajority];
  const readOnly = namesOf(nodes.filter((node) => node.readOnly === true && node.removed !== true));
  if (dead.length > 0)
    advice.push(`If ${dead.join(', ')} will not come back, ${remedyForDead(dead, cluster, nodes)}.`);
  if (readOnly.length > 0)
    advice.push(
      `No change can finish while ${readOnly.join(', ')} cannot write. Give such a node room, or put its files back (docs/operations/recovery.md).`,
    );
  return advice;
}

function remedyForDead(
  dead: readonly string[],
  cluster: AdvisedCluster,
  nodes: readonly AdvisedNode[],
): string {
  if ((cluster.unavailable?.read ?? 0) > 0)
    return `start nodes of those names on restored backups or on empty disks, because no other node has some of the keys ("Several lost disks" in docs/operations/recovery.md)`;
  // A StatefulSet decides the names and the number of the nodes.
  if (cluster.platform === 'kubernetes')
    return 'because a machine or a volume is lost, follow "Replace a machine or a volume" in docs/operations/kubernetes.md';
  // A removal lets a join finish, unless one of the new nodes is dead.
  const isJoinLost = nodes.some((node) => node.state === 'joining' && isDown(node));
  const heirs = nodes.filter(
    ({ status, state, removed }) =>
      status !== 'down' && removed !== true && state !== 'leaving' && !(state === 'joining' && isJoinLost),
  );
  const replicas = Math.max(cluster.replicas, cluster.replicasChange?.to ?? 0);
  if (heirs.length >= replicas && !heirs.some(({ diskFull }) => diskFull))
    return `"circlet cluster plan remove ${dead.join(' ')}" restores the missing copies on the other nodes`;
  const others = dead.length > 1 ? `. Then do the same for ${dead.slice(1).join(', ')}` : '';
  return `start a new node, and run "circlet cluster plan replace ${dead[0]} NEW" with its name${others}`;
}

function namesOf(nodes: readonly AdvisedNode[]): string[] {
  return nodes.map(({ name }) => name);
}
