import { execFileSync } from 'node:child_process';
import { type Container, isSelected, type Selector } from '../../manifests.ts';
import type { ApiObject, Objects } from './objects.ts';

interface Peer {
  readonly ipBlock?: { readonly cidr: string; readonly except?: readonly string[] };
  readonly namespaceSelector?: Selector;
  readonly podSelector?: Selector;
}

interface Rule {
  readonly from?: readonly Peer[];
  readonly to?: readonly Peer[];
  readonly ports?: readonly {
    readonly protocol: string;
    readonly port?: number | string;
    readonly endPort?: number;
  }[];
}

type Direction = 'Ingress' | 'Egress';

/** The rules that each node has. */
const applied = new Map<string, string>();

/** Each node filters what it forwards to and from its own pods, after kube-proxy has translated Service addresses. */
export function enforcePolicies(objects: Objects, cluster: string): void {
  for (const node of objects.all('nodes').map(({ metadata }) => metadata.name)) {
    const pods = runningPods(objects).filter(({ spec }) => spec.nodeName === node);
    const chains = (['Ingress', 'Egress'] as const).flatMap((direction) => [
      `chain ${direction} {`,
      'type filter hook forward priority 0;',
      'ct state established,related accept',
      ...pods.flatMap((pod) => linesFor(objects, pod, direction)),
      '}',
    ]);
    const input = `table ip policies\ndelete table ip policies\ntable ip policies {\n${chains.join('\n')}\n}\n`;
    if (applied.get(node) === input) continue;
    execFileSync('nsenter', [`--net=/run/netns/${cluster}-${node}`, 'nft', '-f', '-'], { input });
    applied.set(node, input);
  }
}

function runningPods({ all }: Objects): readonly ApiObject[] {
  return all('pods').filter(
    ({ spec, status }) =>
      status.podIP && !spec.hostNetwork && !['Succeeded', 'Failed'].includes(status.phase),
  );
}

const selects = (selector: Selector, object: ApiObject | undefined) =>
  isSelected(selector, object?.metadata.labels ?? {});

function linesFor(objects: Objects, pod: ApiObject, direction: Direction): readonly string[] {
  const policies = objects
    .all('policies')
    .filter(({ metadata }) => metadata.namespace === pod.metadata.namespace)
    .filter(({ spec }) => spec.policyTypes.includes(direction) && selects(spec.podSelector, pod));
  if (policies.length === 0) return [];
  const own = `${direction === 'Ingress' ? 'ip daddr' : 'ip saddr'} ${pod.status.podIP}`;
  const rules = policies.flatMap(({ spec }): Rule[] => spec[direction.toLowerCase()] ?? []);
  const allowed = rules.flatMap((rule) => allowedBy(objects, rule, direction === 'Ingress', pod));
  return [...allowed.map((match) => `${own} ${match} accept`), `${own} counter drop`];
}

/** Returns the nftables matches that one rule allows for one of its policy's pods. */
function allowedBy(objects: Objects, rule: Rule, isIngress: boolean, pod: ApiObject): readonly string[] {
  const side = isIngress ? 'ip saddr' : 'ip daddr';
  const peers = (isIngress ? rule.from : rule.to) ?? [{ ipBlock: { cidr: '0.0.0.0/0' } }];
  const others = peers.flatMap((peer): { match: string; other?: ApiObject }[] => {
    const { ipBlock, namespaceSelector, podSelector = {} } = peer;
    // The cluster has no IPv6.
    if (ipBlock?.cidr.includes(':')) return [];
    if (ipBlock) return [{ match: [ipBlock.cidr, ...(ipBlock.except ?? [])].join(` ${side} != `) }];
    const isInScope = ({ metadata: { namespace } }: ApiObject) =>
      namespaceSelector
        ? selects(namespaceSelector, objects.named('namespaces', namespace))
        : namespace === pod.metadata.namespace;
    return runningPods(objects)
      .filter((other) => isInScope(other) && selects(podSelector, other))
      .map((other) => ({ match: other.status.podIP, other }));
  });
  return others.flatMap(({ match, other }) => {
    if (!rule.ports?.length) return [`${side} ${match}`];
    const containers: Container[] = (isIngress ? pod : other)?.spec.containers ?? [];
    const declared = containers.flatMap(({ ports = [] }) => ports);
    return rule.ports.flatMap(({ protocol, port = 0, endPort }) => {
      const first =
        typeof port === 'number' ? port : declared.find(({ name }) => name === port)?.containerPort;
      if (first === undefined) return [];
      const last = endPort ?? (first || 65_535);
      return `${side} ${match} ${protocol.toLowerCase()} dport ${last > first ? `${first}-${last}` : first}`;
    });
  });
}
