import { EXIT } from '../../output/exit-codes.ts';
import { Failure } from '../../output/failure.ts';
import { type ApiObject, isOf, isReady, kubectlGet } from '../cluster/kubectl.ts';

export const STATEFUL_SET = 'storage';
/** The annotation of the StatefulSet that holds a {@link Shrink}. */
export const SHRINK = 'circlet/shrink';
export const OUT_OF_SERVICE = 'node.kubernetes.io/out-of-service';

/** What a shrink set out to do, so that a second run neither shrinks twice nor takes a new claim for the dead one. */
export interface Shrink {
  readonly pods: readonly string[];
  readonly size: number;
  readonly claimUids: readonly string[];
}

/** A Kubernetes node. */
export interface Machine {
  readonly name: string;
  readonly isReady: boolean;
  readonly isOutOfService: boolean;
}

export interface Pod {
  readonly name: string;
  readonly uid: string;
  readonly machine: string | undefined;
  /** Why the scheduler finds no machine. */
  readonly unschedulable?: string | undefined;
}

/** A claim that has a volume. */
export interface Claim {
  readonly name: string;
  readonly uid: string;
  /** The Ready machines that can mount the volume. */
  readonly reach: readonly string[];
  /** The volume is tied to a machine, not only to a zone. */
  readonly isLocal: boolean;
}

/** What Kubernetes knows of a cluster. */
export interface Workload {
  readonly namespace: string;
  /** The StatefulSet's `replicas`. */
  readonly size: number;
  readonly shrink: Shrink | undefined;
  readonly machines: readonly Machine[];
  /** The storage pods. */
  readonly pods: readonly Pod[];
  readonly claims: readonly Claim[];
  /** The coordinator pods on Ready machines. */
  readonly coordinators: readonly string[];
}

interface Requirement {
  readonly key: string;
  readonly operator: string;
  readonly values?: readonly string[];
}

interface Term {
  readonly matchExpressions?: readonly Requirement[];
  readonly matchFields?: readonly Requirement[];
}

interface Resource extends ApiObject {
  readonly spec?: {
    readonly replicas?: number;
    readonly nodeName?: string;
    readonly taints?: readonly { readonly key: string }[];
    readonly claimRef?: { readonly uid?: string };
    readonly nodeAffinity?: { readonly required?: { readonly nodeSelectorTerms: readonly Term[] } };
  };
}

export function readWorkload(namespace: string): Workload {
  // The machines come last, so that every machine which a pod or a volume names is listed, unless it is gone.
  const kinds = 'statefulsets,pods,persistentvolumeclaims,persistentvolumes,nodes';
  return workloadOf(namespace, kubectlGet(namespace, kinds));
}

export function workloadOf(namespace: string, resources: readonly Resource[]): Workload {
  const ofKind = (wanted: string): Resource[] => resources.filter(({ kind }) => kind === wanted);
  const podsOf = (component: string): Resource[] => ofKind('Pod').filter((pod) => isOf(pod, component));
  const set = ofKind('StatefulSet').find(({ metadata }) => metadata.name === STATEFUL_SET);
  if (set?.spec?.replicas === undefined)
    throw new Failure(`the namespace ${namespace} has no StatefulSet "${STATEFUL_SET}".`, EXIT.failure);
  const shrink = set.metadata.annotations?.[SHRINK];
  const ready = ofKind('Node').filter(isReady);
  return {
    namespace,
    size: set.spec.replicas,
    shrink: shrink === undefined ? undefined : (JSON.parse(shrink) as Shrink),
    machines: ofKind('Node').map((node) => ({
      name: node.metadata.name,
      isReady: isReady(node),
      isOutOfService: node.spec?.taints?.some(({ key }) => key === OUT_OF_SERVICE) === true,
    })),
    pods: podsOf('storage').map(({ metadata: { name, uid = '' }, spec, status }) => ({
      name,
      uid,
      machine: spec?.nodeName,
      unschedulable: status?.conditions?.find(({ reason }) => reason === 'Unschedulable')?.message,
    })),
    claims: ofKind('PersistentVolumeClaim').flatMap(({ metadata: { name, uid = '' } }) => {
      const volume = ofKind('PersistentVolume').find(({ spec }) => spec?.claimRef?.uid === uid);
      return volume === undefined ? [] : { name, uid, ...placeOf(volume, ready) };
    }),
    coordinators: podsOf('coordinator')
      .filter(({ status }) => status?.phase === 'Running')
      .filter(({ spec }) => ready.some(({ metadata }) => metadata.name === spec?.nodeName))
      .map(({ metadata }) => metadata.name),
  };
}

/** Drivers name a machine by labels such as `kubernetes.io/hostname`, `topology.topolvm.io/node` or `openebs.io/nodeid`. */
const NAMES_A_MACHINE = /^metadata\.name$|(host|node)-?(name|id)?$/i;

/** What this does not understand counts as reachable and not local, and so is never deleted. */
function placeOf(volume: Resource, machines: readonly Resource[]): Pick<Claim, 'reach' | 'isLocal'> {
  const terms = (volume.spec?.nodeAffinity?.required?.nodeSelectorTerms ?? [{}]).map(
    ({ matchExpressions = [], matchFields = [] }) =>
      [...matchExpressions, ...matchFields].filter(({ operator }) => operator === 'In'),
  );
  const fits = ({ metadata }: Resource, { key, values = [] }: Requirement): boolean =>
    values.includes(key === 'metadata.name' ? metadata.name : (metadata.labels?.[key] ?? ''));
  return {
    reach: machines
      .filter((machine) => terms.some((term) => term.every((each) => fits(machine, each))))
      .map(({ metadata }) => metadata.name),
    isLocal: terms.every((term) => term.some(({ key }) => NAMES_A_MACHINE.test(key))),
  };
}

/** Returns NaN for a member outside the StatefulSet. */
export function ordinalOf(pod: string): number {
  return Number(new RegExp(`^${STATEFUL_SET}-(0|[1-9]\\d*)$`).exec(pod)?.[1]);
}
