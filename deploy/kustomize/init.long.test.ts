import { spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { must } from '@circlet/shared/assert.ts';
import { HTTPRoute } from '@kubernetes-models/gateway-api/gateway.networking.k8s.io/v1';
import { afterEach, describe, expect, it, vi } from 'vitest';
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
const adding =
  (...components: string[]) =>
  (directory: string) => {
    const file = join(directory, 'kustomization.yaml');
    const lines = components.map((name) => `  - upstream/kustomize/components/${name}\n`).join('');
    writeFileSync(file, readFileSync(file, 'utf8').replace('  # Add further components', `${lines}$&`));
  };

const addSetting = (directory: string, setting: string) => {
  const file = join(directory, 'kustomization.yaml');
  writeFileSync(file, readFileSync(file, 'utf8').replace('    literals:\n', `$&      - ${setting}\n`));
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
  it('starts with two coordinators, which serve all zones', () => {
    const manifests = manifestsIn(renderGenerated('--registry none --size 3'));
    expect(named(manifests, 'HorizontalPodAutoscaler', 'coordinator').spec.minReplicas).toBe(2);
    expect(named(manifests, 'Service').spec).not.toHaveProperty('trafficDistribution');
  });

  it('with zone routing deploys what the production overlay does, apart from its Secrets and its ingress', () => {
    const comparable = (text: string) =>
      manifestsIn(text).filter(({ kind }) => !['Namespace', 'Secret', 'Ingress'].includes(kind));
    const flags = '--registry registry.example.org --namespace circlet-production';
    expect(comparable(renderGenerated(flags, adding('otel-collector', 'zone-routing')))).toEqual(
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
        adding(...components.split(' '))(directory);
        addSetting(directory, `${name}=mine`);
      }),
    );
    const values = workloadsOf(manifests)
      .flatMap(({ pod }) => containersOf(pod))
      .flatMap(({ envFrom = [] }) => {
        const maps = envFrom.flatMap(({ configMapRef }) =>
          configMapRef ? named(manifests, 'ConfigMap', configMapRef.name) : [],
        );
        return maps.findLast(({ data }) => data?.[name] !== undefined)?.data?.[name] ?? [];
      });
    expect(new Set(values)).toEqual(new Set(['mine']));
  });

  it('with --backup on a volume has its claim, and every Secret that the backup job needs', () => {
    const manifests = manifestsIn(renderGenerated('--registry none --backup volume:nfs'));
    expect(named(manifests, 'PersistentVolumeClaim', 'circlet-backups').spec.storageClassName).toBe('nfs');
    expect(named(manifests, 'CronJob', 'circlet-backups')).toBeDefined();
    expect(missingSecrets(manifests)).toEqual([]);
    expect(named(manifests, 'Secret', 'circlet-operator').data).toHaveProperty('token');
    for (const name of ['circlet-https', 'circlet-nats-tls', 'circlet-nats-client-tls'])
      expect(Object.keys(named(manifests, 'Secret', name).data ?? {}).toSorted()).toEqual([
        'ca.crt',
        'tls.crt',
        'tls.key',
      ]);
  });

  it("with --backup in S3 gives the pods the location, and the caller's CA and port", () => {
    vi.stubEnv('AWS_ENDPOINT_URL', 'https://localhost:9000');
    vi.stubEnv('AWS_CA_BUNDLE', import.meta.filename);
    const manifests = manifestsIn(renderGenerated('--registry none --backup s3://backups/shop'));
    vi.unstubAllEnvs();
    expect(named(manifests, 'Secret', 'circlet-backup-s3').data).toMatchObject({
      CIRCLET_BACKUP_URL: btoa('s3://backups/shop'),
      AWS_CA_BUNDLE: btoa('/ca/backup/ca.crt'),
    });
    const { volumes } = named(manifests, 'StatefulSet', 'storage').spec.template.spec;
    const { configMap } = volumes.find(({ name }: { name: string }) => name === 'circlet-backup-ca');
    expect(named(manifests, 'ConfigMap', configMap.name).data).toHaveProperty(['ca.crt']);
    expect(named(manifests, 'NetworkPolicy', 'circlet-storage').spec.egress).toContainEqual({
      ports: [{ port: 9000 }],
    });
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

/** Returns the container "restore" of a rendered overlay, with the variables that it gets. */
function restoreIn(text: string) {
  const manifests = manifestsIn(text);
  const { pod } = must(workloadsOf([named(manifests, 'StatefulSet', 'storage')])[0], 'the storage pod');
  const restore = must(pod.initContainers?.[0], 'the init container');
  const env: Record<string, string | undefined> = {};
  for (const { configMapRef, secretRef, prefix = '' } of restore.envFrom ?? []) {
    const source = manifests.find(({ metadata }) => metadata.name === (configMapRef ?? secretRef)?.name);
    for (const [name, value] of Object.entries(source?.data ?? {}))
      env[prefix + name] = secretRef ? atob(value) : value;
  }
  for (const { name, value } of restore.env ?? []) env[name] = value;
  return { manifests, pod, restore, env };
}

describe.runIf(hasKubectl)('the restore of a generated overlay', () => {
  const TIME = '2026-12-17T060000Z';
  const BACKUP = `s3://backups/shop/${TIME}`;
  afterEach(() => void vi.unstubAllEnvs());

  function drill(backup: string, variables: Readonly<Record<string, string>> = {}) {
    for (const name of Object.keys(process.env)) if (name.startsWith('AWS_')) vi.stubEnv(name, undefined);
    for (const [name, value] of Object.entries(variables)) vi.stubEnv(name, value);
    return restoreIn(renderGenerated(`--registry none --namespace drill --restore ${backup}`));
  }

  it.each([
    [`RESTORE_BACKUP=${TIME}`, '$(BACKUPS)'],
    [`RESTORE_FROM=${BACKUP}`, BACKUP],
  ])('with %s reads from %s', (setting, source) => {
    const { restore, env } = restoreIn(
      renderGenerated('--registry none', (directory) => {
        for (const component of ['backup-s3', 'restore']) adding(component)(directory);
        addSetting(directory, setting);
      }),
    );
    expect(restore.args).toEqual(['restore', `${source}/$(RESTORE_BACKUP)`, '--if-any']);
    expect(env['BACKUPS']).toBe('$(CIRCLET_BACKUP_URL)');
    expect(env).not.toHaveProperty('CIRCLET_NEW_SECRETS');
  });

  it("with --restore fills every pod with the caller's keys, CA and port, takes the backup's N, and backs nothing up", () => {
    const { manifests, pod, restore, env } = drill(BACKUP, {
      AWS_ACCESS_KEY_ID: 'reader',
      AWS_SECRET_ACCESS_KEY: 'a/b+c=',
      AWS_ENDPOINT_URL: 'https://localhost:9000',
      AWS_CA_BUNDLE: import.meta.filename,
    });
    expect(restore.args?.[1]).toBe(`${BACKUP}/$(RESTORE_BACKUP)`);
    expect(env).toMatchObject({
      RESTORE_BACKUP: '',
      RESTORE_AWS_SECRET_ACCESS_KEY: 'a/b+c=',
      RESTORE_AWS_CA_BUNDLE: '/ca/restore/ca.crt',
      CIRCLET_NEW_SECRETS: 'true',
      CIRCLET_INITIAL_MEMBERS: 'storage-0,storage-1,storage-2,storage-3,storage-4,storage-5',
    });
    expect(Object.keys(env).filter((name) => /^CIRCLET_(REPLICAS|BACKUP)/.test(name))).toEqual([]);
    expect(JSON.stringify(pod.containers)).not.toContain('circlet-restore-s3');
    const mount = restore.volumeMounts?.find(({ mountPath }) => mountPath === '/ca/restore');
    const volume = pod.volumes?.find(({ name }) => name === mount?.name);
    expect(named(manifests, 'ConfigMap', volume?.configMap?.name).data).toHaveProperty(['ca.crt']);
    expect(named(manifests, 'NetworkPolicy', 'circlet-storage').spec.egress).toContainEqual({
      ports: [{ port: 9000 }],
    });
  });

  it("with --restore and no keys leaves the pod's own identity in effect", () => {
    const { env } = drill(BACKUP, { AWS_REGION: 'eu-west-1' });
    expect(Object.keys(env).filter((name) => name.includes('AWS_'))).toEqual(['AWS_REGION']);
  });

  it('with --restore mounts a backup volume read-only', () => {
    const { pod, restore } = drill(`/backups/${TIME}`);
    expect(restore.args?.[1]).toBe(`/source/${TIME}/$(RESTORE_BACKUP)`);
    expect(restore.volumeMounts).toContainEqual({ name: 'source', mountPath: '/source', readOnly: true });
    expect(pod.volumes).toContainEqual({
      name: 'source',
      persistentVolumeClaim: { claimName: 'circlet-backups', readOnly: true },
    });
  });
});
