import { parseAllDocuments } from 'yaml';

/** Types for the manifest fields that the tests read. The Kubernetes schemas check everything else. */
export interface Labels {
  readonly [name: string]: string;
}
export interface Selector {
  readonly matchLabels?: Labels;
  readonly matchExpressions?: readonly { readonly key: string; readonly values: readonly string[] }[];
}
export interface Container {
  readonly lifecycle?: { readonly preStop?: { readonly exec?: { readonly command: readonly string[] } } };
  readonly name: string;
  readonly image: string;
  readonly terminationMessagePolicy?: string;
  readonly args?: readonly string[];
  readonly env?: readonly Setting[];
  readonly envFrom?: readonly {
    readonly configMapRef?: Reference;
    readonly secretRef?: Reference;
    readonly prefix?: string;
  }[];
  readonly ports?: readonly { readonly name: string; readonly containerPort: number }[];
  readonly resources: { readonly requests: Labels; readonly limits: Labels };
  readonly securityContext: object;
  readonly volumeMounts?: readonly { readonly name: string; readonly mountPath: string }[];
  readonly startupProbe?: Probe;
  readonly readinessProbe?: Probe;
  readonly livenessProbe?: Probe;
}
export interface Setting {
  readonly name: string;
  readonly value?: string;
  readonly valueFrom?: {
    readonly secretKeyRef?: Reference;
    readonly fieldRef?: { readonly fieldPath: string };
  };
}
export interface Probe {
  readonly exec?: { readonly command: readonly string[] };
  readonly httpGet?: { readonly port: string; readonly path: string };
}
export interface Reference {
  readonly name: string;
  readonly optional?: boolean;
}
export interface PodSpec {
  readonly containers: readonly Container[];
  readonly initContainers?: readonly Container[];
  readonly volumes?: readonly {
    readonly name: string;
    readonly secret?: { readonly secretName: string };
    readonly configMap?: Reference;
    readonly persistentVolumeClaim?: { readonly claimName: string };
  }[];
  readonly securityContext: object;
  readonly topologySpreadConstraints?: readonly {
    readonly topologyKey: string;
    readonly labelSelector: Selector;
  }[];
  readonly automountServiceAccountToken?: boolean;
  readonly serviceAccountName?: string;
}
export interface Manifest {
  readonly apiVersion: string;
  readonly kind: string;
  readonly metadata: { readonly name: string; readonly labels?: Labels; readonly annotations?: Labels };
  // oxlint-disable-next-line typescript/no-explicit-any -- the schemas check each kind's spec.
  readonly spec: any;
  readonly data?: Labels;
}
export interface Workload {
  readonly manifest: Manifest;
  readonly labels: Labels;
  readonly pod: PodSpec;
}

export function manifestsIn(text: string): readonly Manifest[] {
  return parseAllDocuments(text).map((document) => document.toJS() as Manifest);
}

/** The resources that create pods. */
export function workloadsOf(manifests: readonly Manifest[]): readonly Workload[] {
  const makers = manifests.filter(({ kind }) => ['Deployment', 'StatefulSet', 'CronJob'].includes(kind));
  return makers.map((manifest) => {
    const { template } = manifest.spec.jobTemplate?.spec ?? manifest.spec;
    return { manifest, labels: template.metadata.labels, pod: template.spec };
  });
}

export const containersOf = ({ initContainers = [], containers }: PodSpec) => [
  ...initContainers,
  ...containers,
];

export function isSelected({ matchLabels = {}, matchExpressions = [] }: Selector, labels: Labels): boolean {
  return (
    Object.entries(matchLabels).every(([name, value]) => labels[name] === value) &&
    matchExpressions.every(({ key, values }) => values.includes(labels[key] ?? ''))
  );
}
