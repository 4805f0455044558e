import { spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { must } from '@circlet/shared/assert.ts';
import { HTTPRoute } from '@kubernetes-models/gateway-api/gateway.networking.k8s.io/v1';
import { describe, expect, it } from 'vitest';
import { renderGenerated } from '../testing/generated-overlay.ts';
import { containersOf, type Manifest, manifestsIn, workloadsOf } from '../testing/manifests.ts';
import { render } from './render.ts';

const hasKubectl = spawnSync('kubectl', ['version', '--client']).status === 0;
if (!hasKubectl) process.stderr.write('SKIPPED: the generated overlays, as kubectl is not installed\n');

const named = (manifests: readonly Manifest[], kind: string, name = 'circlet') =>
  must(
    manifests.find((each) => each.kind === kind && each.metadata.name === name),
    `${kind} ${name}`,
  );
const admitted = (manifests: readonly Manifest[]) =>
  named(manifests, 'NetworkPolicy', 'circlet-coordinator').spec.ingress.at(-1);
const adding = (component: string) => (directory: string) => {
  const file = join(directory, 'kustomization.yaml');
  const line = `  - upstream/kustomize/components/${component}\n`;
  writeFileSync(file, readFileSync(file, 'utf8').replace('  # Add further components', `${line}$&`));
};

/** Returns the Secrets that pods or an Ingress use, but that neither kustomize nor cert-manager creates. */
function missingSecrets(manifests: readonly Manifest[]) {
  const created = manifests.flatMap(({ kind, metadata, spec }) =>
    kind === 'Secret' ? [metadata.name] : kind === 'Certificate' ? [spec.secretName] : [],
  );
  const used = [
    ...workloadsOf(manifests).flatMap(
      ({ pod }) => pod.volumes?.map(({ secret }) => secret?.secretName) ?? [],
    ),
    ...manifests.flatMap(({ spec }) => [spec?.tls?.[0].secretName, spec?.ca?.secretName]),
  ];
  return used.filter((name) => name !== undefined && !created.includes(name));
}

describe.runIf(hasKubectl)('an overlay of "circlet kubernetes init"', () => {
  it('deploys what the production overlay does, apart from its Secrets and its ingress', () => {
    const comparable = (text: string) =>
      manifestsIn(text.replaceAll(/(?<=(?:name|secretName): circlet-[a-z-]+)-[a-z0-9]{10}$/gm, '')).filter(
        ({ kind }) => kind !== 'Secret' && kind !== 'Ingress',
      );
    const flags = '--registry registry.example.org --tag 0.1.0 --namespace circlet-production';
    expect(comparable(renderGenerated(flags, adding('otel-collector')))).toEqual(
      comparable(render('production')),
    );
  });

  it.each([
    ['oidc', 'CIRCLET_OIDC_ISSUER'],
    ['otel-collector', 'OTEL_EXPORTER_OTLP_ENDPOINT'],
    ['backup restore', 'RESTORE_BACKUP'],
  ])('gives the pods its own value of a setting of "%s"', (components, name) => {
    const manifests = manifestsIn(
      renderGenerated('--registry none', (directory) => {
        for (const component of components.split(' ')) adding(component)(directory);
        const file = join(directory, 'kustomization.yaml');
        writeFileSync(
          file,
          readFileSync(file, 'utf8').replace('    literals:\n', `$&      - ${name}=mine\n`),
        );
      }),
    );
    const values = workloadsOf(manifests)
      .flatMap(({ pod }) => containersOf(pod))
      .flatMap(({ envFrom = [] }) => {
        const maps = envFrom.map(({ configMapRef }) => named(manifests, 'ConfigMap', configMapRef?.name));
        return maps.findLast(({ data }) => data?.[name] !== undefined)?.data?.[name] ?? [];
      });
    expect(new Set(values)).toEqual(new Set(['mine']));
  });

  it('has every Secret that the backup job needs, and keeps the names of those that pods reload', () => {
    const manifests = manifestsIn(renderGenerated('--registry none', adding('backup')));
    expect(missingSecrets(manifests)).toEqual([]);
    expect(named(manifests, 'Secret', 'circlet-operator').data).toHaveProperty('token');
    for (const name of ['circlet-https', 'circlet-nats-tls', 'circlet-nats-client-tls'])
      expect(Object.keys(named(manifests, 'Secret', name).data ?? {})).toEqual([
        'ca.crt',
        'tls.crt',
        'tls.key',
      ]);
  });

  it('lets Traefik reach and verify the coordinators in any namespace, and serves the host over TLS only', () => {
    const manifests = manifestsIn(
      renderGenerated('--registry none --namespace shop --ingress traefik --host kv.example.org'),
    );
    expect(missingSecrets(manifests)).toEqual([]);
    expect(named(manifests, 'Ingress')).toMatchObject({
      metadata: { annotations: { 'traefik.ingress.kubernetes.io/router.tls': 'true' } },
      spec: {
        ingressClassName: 'traefik',
        tls: [{ hosts: ['kv.example.org'] }],
        rules: [{ host: 'kv.example.org' }],
      },
    });
    expect(named(manifests, 'ServersTransport').metadata).toMatchObject({ namespace: 'shop' });
    expect(named(manifests, 'Service').metadata.annotations).toEqual({
      'traefik.ingress.kubernetes.io/service.serverstransport': 'shop-circlet@kubernetescrd',
    });
    expect(admitted(manifests)).toEqual({
      from: [
        { namespaceSelector: {}, podSelector: { matchLabels: { 'app.kubernetes.io/name': 'traefik' } } },
      ],
      ports: [{ port: 'http' }],
    });
  });

  it('has cert-manager issue every certificate with --cert-manager', () => {
    const manifests = manifestsIn(
      renderGenerated('--registry none --cert-manager --ingress nginx --host kv.example.org'),
    );
    expect(missingSecrets(manifests)).toEqual([]);
    expect(named(manifests, 'Certificate', 'circlet-tls').spec).toMatchObject({
      dnsNames: ['kv.example.org'],
      issuerRef: { name: named(manifests, 'Issuer').metadata.name },
    });
    expect(named(manifests, 'Certificate', 'circlet-nats-tls').spec.usages).toContain('client auth');
    expect(() => named(manifests, 'Secret', 'circlet-https')).toThrow('circlet-https');
  });

  it("attaches a route to the Gateway's listener, and gives the Gateway the CA", () => {
    const manifests = manifestsIn(
      renderGenerated('--registry none --ingress gateway --host kv.example.org --gateway edge/on/443'),
    );
    const route = named(manifests, 'HTTPRoute');
    expect(() => new HTTPRoute(route).validate()).not.toThrow();
    expect(route.spec).toMatchObject({
      hostnames: ['kv.example.org'],
      parentRefs: [{ namespace: 'edge', name: 'on', sectionName: '443' }],
    });
    const [{ name }] = named(manifests, 'BackendTLSPolicy').spec.validation.caCertificateRefs;
    expect(named(manifests, 'ConfigMap', name).data?.['ca.crt']).toContain('BEGIN CERTIFICATE');
    expect(admitted(manifests).from).toEqual([
      { namespaceSelector: { matchLabels: { 'kubernetes.io/metadata.name': 'edge' } } },
    ]);
  });

  it('fits on one small machine with --trial, and links the console to Jaeger with --jaeger', () => {
    const workloads = workloadsOf(manifestsIn(renderGenerated('--registry none --trial --jaeger')));
    const millicores = workloads.flatMap(({ manifest, pod }) =>
      pod.containers.map(
        ({ resources }) => manifest.spec.replicas * Number(resources.requests['cpu']?.slice(0, -1)),
      ),
    );
    expect(millicores.reduce((sum, each) => sum + each)).toBeLessThan(500);
    for (const { pod } of workloads) expect(pod).not.toHaveProperty('affinity');
    expect(workloads.flatMap(({ pod }) => pod.containers[0]?.env ?? [])).toContainEqual({
      name: 'CIRCLET_JAEGER_URL',
      value: 'http://localhost:16686',
    });
  });
});
