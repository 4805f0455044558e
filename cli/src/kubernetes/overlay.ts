import { isIP } from 'node:net';
import { type Certificate, CERTIFICATE_DAYS, certificatesFor } from './certificates.ts';
import type { Choices, Ingress } from './choices.ts';
import type { Files } from './files.ts';
import { RESTORE } from './restore.ts';
import { UPSTREAM } from './upstream.ts';

/**
 * Returns the files of an overlay that belong to its user. deploy/kustomize/init.long.test.ts checks that
 * they deploy what the production overlay does.
 */
export function overlayFiles(choices: Choices): Files {
  return {
    'kustomization.yaml': kustomization(choices),
    'namespace.yaml': `apiVersion: v1
kind: Namespace
metadata:
  name: ${scalar(choices.namespace)}
  labels:
    pod-security.kubernetes.io/enforce: restricted
    pod-security.kubernetes.io/warn: restricted
  # Argo CD and Flux must never delete this, because the volumes would go with it.
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
`,
    ...(choices.hasCertManager ? { 'certificates.yaml': certManagerResources(choices) } : {}),
  };
}

function kustomization(choices: Choices): string {
  const { namespace, imagePrefix, tag, size, isTrial, ingress, hasCertManager, source } = choices;
  const pods = Array.from({ length: size }, (_, i) => `storage-${i}`);
  return lines(
    `apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
# This file is yours to edit. "circlet kubernetes upgrade" replaces ${UPSTREAM}/, so change that by patches here.
namespace: ${scalar(namespace)}
resources:
  - ${UPSTREAM}/kustomize/base
  - namespace.yaml`,
    hasCertManager && '  - certificates.yaml',
    components(choices),
    'images:',
    ...['circlet-coordinator', 'circlet-storage'].map(
      (image) => `  - name: ${image}\n    newName: ${imagePrefix}${image}\n    newTag: "${tag}"`,
    ),
    `replicas:
  # Keep this a multiple of the number of zones, or the pods of the smaller zones hold more data.
  - name: storage
    count: ${size}
configMapGenerator:
  - name: circlet
    behavior: merge
    literals:
      # This cannot change after the first apply. Allow three vnodes for each storage pod that you may ever have.
      - CIRCLET_VNODES=256
      # Without this, a new cluster has N=3, and a restored one has the N of its backup.
      # - CIRCLET_REPLICAS=3`,
    source !== undefined &&
      `      # Each of these pods restores its share of the backup.\n      - CIRCLET_INITIAL_MEMBERS=${pods.join(',')}`,
    ingress.kind === 'gateway' && `  - name: circlet-ca\n    files: [secrets/ca.crt]\n${KEEPS_NAME}`,
    secretGenerator(choices),
    `patches:
  # The volume size. After the first apply, follow "Grow the volumes" in docs/operations/kubernetes.md.
  - target: { kind: StatefulSet, name: storage }
    patch: |-
      - { op: replace, path: /spec/volumeClaimTemplates/0/spec/resources/requests/storage, value: 20Gi }`,
    isTrial ? TRIAL_PATCHES : PRODUCTION_PATCHES,
    ingress.kind !== 'none' && ingressPatches(ingress, namespace),
  );
}

const component = (name: string): string => `  - ${UPSTREAM}/kustomize/components/${name}`;

function components({ isTrial, hasJaeger, source, ingress: { kind } }: Choices): string {
  return lines(
    'components:',
    hasJaeger && component('jaeger'),
    ...['prometheus', 'nats-tls', 'network-policies'].map(component),
    !isTrial && component('autoscaler'),
    !isTrial &&
      `  # Saves traffic between zones, but needs six coordinators and an even load: docs/operations/zones.md.\n  # ${component('zone-routing').trim()}`,
    kind !== 'none' && component(kind === 'gateway' ? 'gateway' : 'ingress'),
    '  # Add further components, such as those for backups, here: "https" patches what comes before it.',
    source !== undefined &&
      `  - ${RESTORE} # To keep the restored cluster, replace this line with a backup component, and delete the folder.`,
    component('https'),
    (kind === 'traefik' || kind === 'gateway') && component(`https-${kind}`),
  ).trimEnd();
}

const KEEPS_NAME = '    options: { disableNameSuffixHash: true }';

function secretGenerator(choices: Choices): string {
  const tls = (name: string, files: string): string =>
    `  - name: ${name}\n    type: kubernetes.io/tls\n    files: [${files}]\n${KEEPS_NAME}`;
  const certificates = [
    tls('circlet-ca', 'tls.crt=secrets/ca.crt, tls.key=secrets/ca.key'),
    ...(choices.hasCertManager ? [] : certificatesFor(choices)).map(({ secret }) =>
      tls(secret, `tls.crt=secrets/${secret}.crt, tls.key=secrets/${secret}.key, secrets/ca.crt`),
    ),
  ];
  return `# Git ignores secrets/. Once the cluster runs, "circlet kubernetes" moves these into it, and removes them here.
secretGenerator:
  - name: circlet-cluster
    files: [secrets=secrets/cluster]
  - name: circlet-nats-storage
    files: [seed=secrets/storage.seed]
  - name: circlet-nats-coordinator
    files: [seed=secrets/coordinator.seed]
  - name: circlet-nats-keys
    files: [keys.conf=secrets/nats-keys.conf]
  # The rest keep their names when they change, so that pods reload them instead of restarting.
  - name: circlet-access
    files: [secrets/access.json]
${KEEPS_NAME}
  - name: circlet-operator
    files: [secrets/token]
${KEEPS_NAME}
${certificates.join('\n')}`;
}

const TRIAL_PATCHES = `  # For a trial only: the requests are small, and one machine may hold every copy of a key.
  - target: { kind: (Deployment|StatefulSet) }
    patch: |-
      - { op: replace, path: /spec/template/spec/containers/0/resources/requests, value: { cpu: 50m, memory: 128Mi } }
  # On RocksDB, the indexes of a full volume can take this much (docs/operations/sizing.md).
  - target: { kind: StatefulSet, name: storage }
    patch: |-
      - { op: replace, path: /spec/template/spec/containers/0/resources/limits/memory, value: 4Gi }
      # The cache would otherwise follow that limit, far beyond the request.
      - { op: add, path: /spec/template/spec/containers/0/env/-, value: { name: CIRCLET_CACHE_KIB, value: "65536" } }`;

const ownMachine = (name: string): string => `  - target: { kind: StatefulSet, name: ${name} }
    patch: |-
      - op: add
        path: /spec/template/spec/affinity
        value:
          podAntiAffinity:
            requiredDuringSchedulingIgnoredDuringExecution:
              - topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: { app.kubernetes.io/name: circlet, app.kubernetes.io/component: ${name} }`;

const PRODUCTION_PATCHES = `  # The resources of a storage pod. Its cache follows the memory limit.
  - target: { kind: StatefulSet, name: storage }
    patch: |-
      - op: replace
        path: /spec/template/spec/containers/0/resources
        value: { requests: { cpu: "2", memory: 4Gi }, limits: { memory: 4Gi } }
  # Never put two storage pods, or two NATS servers, on one machine.
${ownMachine('storage')}
${ownMachine('nats')}`;

function ingressPatches(ingress: Exclude<Ingress, { kind: 'none' }>, namespace: string): string {
  const host = scalar(ingress.host);
  if (ingress.kind === 'gateway') {
    const { gateway } = ingress;
    return `  - target: { kind: HTTPRoute, name: circlet }
    patch: |-
      - { op: replace, path: /spec/hostnames/0, value: ${host} }
      - op: replace
        path: /spec/parentRefs/0
        value: { namespace: ${scalar(gateway.namespace)}, name: ${scalar(gateway.name)}, sectionName: ${scalar(gateway.listener)} }
${admission(`namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: ${scalar(gateway.namespace)} } }`)}`;
  }
  const controller = ingress.kind === 'nginx' ? 'ingress-nginx' : 'traefik';
  return lines(
    `  - target: { kind: Ingress, name: circlet }
    patch: |-
      - { op: add, path: /spec/ingressClassName, value: ${ingress.kind} }
      - { op: replace, path: /spec/rules/0/host, value: ${host} }
      - { op: replace, path: /spec/tls/0/hosts/0, value: ${host} }`,
    ingress.kind === 'traefik' &&
      `      # Otherwise Traefik would also accept tokens over plain HTTP.
      - { op: add, path: /metadata/annotations/traefik.ingress.kubernetes.io~1router.tls, value: "true" }
  # Traefik's name for the ServersTransport begins with the namespace.
  - target: { kind: Service, name: circlet }
    patch: |-
      - op: add
        path: /metadata/annotations/traefik.ingress.kubernetes.io~1service.serverstransport
        value: ${namespace}-circlet@kubernetescrd`,
    admission(
      `{ namespaceSelector: {}, podSelector: { matchLabels: { app.kubernetes.io/name: ${controller} } } }`,
    ),
  ).trimEnd();
}

function admission(peer: string): string {
  return `  # Lets the proxy's pods through the network policy.
  - target: { kind: NetworkPolicy, name: circlet-coordinator }
    patch: |-
      - op: add
        path: /spec/ingress/-
        value:
          from:
            - ${peer}
          ports: [{ port: http }]`;
}

function certManagerResources(choices: Choices): string {
  const issuer = `# Signs with the cluster's CA. For a publicly trusted certificate on an Ingress, change its issuerRef.
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: circlet
spec:
  ca:
    secretName: circlet-ca
`;
  return [issuer, ...certificatesFor(choices).map(certManagerCertificate)].join('---\n');
}

function certManagerCertificate({ secret, names, usages }: Certificate): string {
  const addresses = names.filter((name) => isIP(name) !== 0);
  return lines(
    `apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: ${secret}
spec:
  secretName: ${secret}
  issuerRef: { kind: Issuer, name: circlet }
  duration: ${CERTIFICATE_DAYS * 24}h
  privateKey: { algorithm: ECDSA }
  usages: [digital signature, ${usages.join(', ')}]
  dnsNames:`,
    ...names.filter((name) => isIP(name) === 0).map((name) => `    - ${scalar(name)}`),
    addresses.length > 0 && `  ipAddresses: [${addresses.join(', ')}]`,
  );
}

function lines(...parts: readonly (string | false)[]): string {
  return `${parts.filter((part) => part !== false).join('\n')}\n`;
}

/** Quotes a DNS name that YAML would read as a number, a boolean or null. */
function scalar(name: string): string {
  return /^(\d.*|y|n|yes|no|on|off|true|false|null)$/.test(name) ? `"${name}"` : name;
}
