import type { ClusterInfo, NodeInfo } from '@circlet/client/index.ts';
import { printable } from './human.ts';

/** Says whether requests cross zones more often than replication needs. It is empty for a cluster in one zone. */
export function zoneLine(
  { zones }: Pick<ClusterInfo, 'zones'>,
  nodes: readonly Pick<NodeInfo, 'name' | 'zone' | 'natsZone'>[],
): string {
  if (zones === undefined) return '';
  const { coordinator, nats } = zones;
  const hasFarServer = coordinator !== null && nats !== null && nats !== coordinator;
  const withFarServer = [
    ...(hasFarServer ? ['this coordinator'] : []),
    ...nodes.filter(({ natsZone }) => natsZone !== undefined).map(({ name }) => name),
  ];
  const causes = [
    coordinator === null && 'this coordinator has no --zone',
    coordinator !== null &&
      !nodes.some(({ zone }) => zone === coordinator) &&
      `no node is in this coordinator's zone, ${coordinator}`,
    nats === null && 'the name of its NATS server does not end in @ZONE',
    withFarServer.length > 0 && `a NATS server of another zone is used by ${withFarServer.join(', ')}`,
  ].filter((cause) => cause !== false);
  const line =
    causes.length === 0
      ? `Traffic stays in its zone for all nodes, and for this coordinator (${coordinator}).`
      : `Traffic crosses zones more than it must: ${causes.join('; ')}.`;
  return `${printable(line)}\n`;
}
