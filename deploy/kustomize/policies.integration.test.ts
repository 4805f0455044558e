import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { must } from '@circlet/shared/assert.ts';
import { findNatsServer } from '@circlet/cluster/nats-server.ts';
import { coordinatorOptions } from '@circlet/coordinator/options.ts';
import { helpText } from '@circlet/shared/config/options.ts';
import { permissionsOf } from '@circlet/shared/protocol/permissions.ts';
import { storageOptions } from '@circlet/storage/options.ts';
import { afterAll, describe, expect, it } from 'vitest';
import { renderGenerated } from '../testing/generated-overlay.ts';
import {
  containersOf,
  isSelected,
  type Labels,
  type Manifest,
  manifestsIn,
  type Selector,
  workloadsOf,
} from '../testing/manifests.ts';
import { LAYOUT } from '../../cli/src/kubernetes/cluster/layout.ts';
import { NATS_SERVERS, newSecretFiles } from '../../cli/src/kubernetes/secrets.ts';
import { OVERLAYS, render, renderedFile } from './render.ts';

const scratch = mkdtempSync(join(tmpdir(), 'circlet-policies-'));
afterAll(() => rmSync(scratch, { recursive: true }));

const hasKubectl = spawnSync('kubectl', ['version', '--client']).status === 0;
if (!hasKubectl)
  process.stderr.write(
    'SKIPPED: the check that the rendered overlays are current, as kubectl is not installed\n',
  );

/** The flags of "circlet kubernetes init" that differ most from production, which init.long.test.ts compares it with. */
const GENERATED = '--registry none --trial --jaeger --ingress nginx --host kv.example.org';

it.runIf(hasKubectl).each(OVERLAYS)(
  'the %s overlay matches its file in rendered/ (npm run k8s:render)',
  (overlay) => {
    expect(render(overlay)).toBe(readFileSync(renderedFile(overlay), 'utf8'));
  },
);

it.each(OVERLAYS)('deleting the %s overlay deletes no namespace, claim or secret', (overlay) => {
  const kinds = manifestsIn(readFileSync(renderedFile(overlay), 'utf8')).map(({ kind }) => kind);
  expect(kinds.filter((kind) => ['Namespace', 'PersistentVolumeClaim', 'Secret'].includes(kind))).toEqual([]);
});

describe.each([...OVERLAYS, ...(hasKubectl ? ['generated'] : [])])('the %s overlay', (overlay) => {
  const isGenerated = overlay === 'generated';
  const text = isGenerated
    ? renderGenerated(GENERATED)
    : [join(import.meta.dirname, 'overlays', overlay, 'namespace.yaml'), renderedFile(overlay)]
        .map((file) => readFileSync(file, 'utf8'))
        .join('---\n');
  const manifests = manifestsIn(text);
  const ofKind = (...kinds: readonly string[]) => manifests.filter(({ kind }) => kinds.includes(kind));
  const workloads = workloadsOf(manifests);
  const containers = workloads.flatMap(({ pod }) => containersOf(pod));
  const selected = (selector: Selector) => workloads.filter(({ labels }) => isSelected(selector, labels));

  it('conforms to the Kubernetes schemas', async () => {
    for (const manifest of manifests) {
      const { apiVersion, kind } = manifest;
      const module = (await import(/* @vite-ignore */ `kubernetes-models/${apiVersion}`)) as Record<
        string,
        new (
          fields: Manifest,
        ) => { validate(): void }
      >;
      const Model = must(module[kind], kind);
      expect(() => new Model(manifest).validate(), `${kind} ${manifest.metadata.name}`).not.toThrow();
    }
  });

  it('has no field that Kubernetes does not know', () => {
    expect(typeErrors(manifests)).toBe('');
    const [first, ...rest] = manifests;
    expect(typeErrors([{ ...must(first, 'a manifest'), misspelt: true } as Manifest, ...rest])).toContain(
      'misspelt',
    );
  });

  it('has selectors that match existing pods, and each workload selects only its own', () => {
    for (const { manifest, labels } of workloads.filter(
      ({ manifest: { spec } }) => spec.selector !== undefined,
    )) {
      expect(isSelected(manifest.spec.selector, labels), manifest.metadata.name).toBe(true);
      expect(selected(manifest.spec.selector)).toHaveLength(1);
    }
    const selectors: readonly Selector[] = [
      ...ofKind('Service').map(({ spec }) => ({ matchLabels: spec.selector })),
      ...ofKind('PodDisruptionBudget').map(({ spec }) => spec.selector),
      ...ofKind('NetworkPolicy').map(({ spec }) => spec.podSelector),
      ...workloads
        .flatMap(({ pod }) => pod.topologySpreadConstraints ?? [])
        .map((rule) => rule.labelSelector),
    ];
    for (const selector of selectors) expect(selected(selector), JSON.stringify(selector)).not.toEqual([]);
  });

  it('refers only to ports, volumes, accounts, ConfigMaps and Secrets that exist', () => {
    const namesOf = (...kinds: readonly string[]) => ofKind(...kinds).map(({ metadata }) => metadata.name);
    for (const { spec, metadata } of ofKind('Service')) {
      const [target] = selected({ matchLabels: spec.selector });
      const ports = must(target, metadata.name).pod.containers.flatMap((container) => container.ports ?? []);
      for (const { targetPort } of spec.ports) expect(ports.map(({ name }) => name)).toContain(targetPort);
    }
    for (const { pod } of workloads) {
      const volumes = (pod.volumes ?? []).map(({ name }) => name);
      for (const container of containersOf(pod)) {
        const ports = container.ports?.map(({ name }) => name) ?? [];
        const probes = [container.startupProbe, container.readinessProbe, container.livenessProbe];
        for (const probe of probes)
          if (probe?.httpGet !== undefined) expect(ports).toContain(probe.httpGet.port);
        const claims = ['data'];
        for (const { name } of container.volumeMounts ?? []) expect([...volumes, ...claims]).toContain(name);
        for (const { configMapRef, secretRef } of container.envFrom ?? [])
          if (!secretRef?.optional) expect(namesOf('ConfigMap')).toContain(configMapRef?.name);
        for (const { valueFrom } of container.env ?? [])
          if (valueFrom?.secretKeyRef) expect(namesOf('Secret')).toContain(valueFrom.secretKeyRef.name);
      }
      for (const { secret, configMap, persistentVolumeClaim } of pod.volumes ?? []) {
        if (secret) expect(Object.keys(LAYOUT)).toContain(secret.secretName);
        if (configMap && !configMap.optional) expect(namesOf('ConfigMap')).toContain(configMap.name);
        if (persistentVolumeClaim)
          expect(namesOf('PersistentVolumeClaim')).toContain(persistentVolumeClaim.claimName);
      }
      if (pod.serviceAccountName !== undefined)
        expect(namesOf('ServiceAccount')).toContain(pod.serviceAccountName);
    }
    for (const { spec } of ofKind('HorizontalPodAutoscaler'))
      expect(namesOf(spec.scaleTargetRef.kind)).toContain(spec.scaleTargetRef.name);
  });

  it('sets only variables that the pods read', () => {
    const [settings] = ofKind('ConfigMap').filter(({ data }) => data?.['CIRCLET_CLUSTER'] !== undefined);
    const shared = Object.keys(settings?.data ?? {});
    const known = { storage: helpText(storageOptions), coordinator: helpText(coordinatorOptions) };
    const isRead = (help: string, name: string) =>
      !name.startsWith('CIRCLET_') || help.includes(`, ${name}\n`);
    for (const [name, help] of Object.entries(known)) {
      const own = must(containers.find((each) => each.name === name)?.env, name).map((each) => each.name);
      expect(own.filter((variable) => !isRead(help, variable))).toEqual([]);
    }
    expect(shared.filter((name) => !Object.values(known).some((help) => isRead(help, name)))).toEqual([]);
  });

  it('meets the restricted Pod Security profile, and gives only storage pods an API token', () => {
    for (const { pod, manifest } of workloads) {
      expect(pod.securityContext).toMatchObject({
        runAsNonRoot: true,
        runAsUser: expect.toSatisfy((id: number) => id > 0),
        seccompProfile: { type: 'RuntimeDefault' },
      });
      expect(pod.automountServiceAccountToken).toBe(manifest.metadata.name === 'storage');
      for (const volume of pod.volumes ?? []) {
        const [type] = Object.keys(volume).filter((key) => key !== 'name');
        expect(['configMap', 'emptyDir', 'projected', 'secret', 'persistentVolumeClaim']).toContain(type);
      }
      for (const container of containersOf(pod))
        expect(container.securityContext).toEqual({
          allowPrivilegeEscalation: false,
          readOnlyRootFilesystem: true,
          capabilities: { drop: ['ALL'] },
        });
    }
    const [namespace] = ofKind('Namespace');
    expect(namespace?.metadata.labels).toMatchObject({ 'pod-security.kubernetes.io/enforce': 'restricted' });
  });

  it('lets "kubectl describe" show the last error of a container that has crashed', () => {
    const silent = containers.filter((each) => each.terminationMessagePolicy !== 'FallbackToLogsOnError');
    expect(silent.map(({ name }) => name)).toEqual([]);
  });

  it('gives each container resource requests, a memory limit and a pinned image', () => {
    for (const { image, resources } of containers) {
      expect(resources).toEqual({
        requests: { cpu: expect.any(String), memory: expect.any(String) },
        limits: { memory: expect.any(String) },
      });
      expect(image).toMatch(/:v?\d+\.\d+\.\d+[\w-]*$|@sha256:[0-9a-f]{64}$/);
    }
  });

  it('spreads replicated workloads over nodes and zones, and allows one disruption at a time', () => {
    const several = workloads.filter(
      ({ manifest: { spec, kind } }) => kind === 'StatefulSet' || ![0, 1].includes(spec.replicas),
    );
    for (const { manifest, pod, labels } of several.filter((each) => each.manifest.kind !== 'CronJob')) {
      const spread = pod.topologySpreadConstraints?.map(({ topologyKey }) => topologyKey);
      expect(spread, manifest.metadata.name).toEqual([
        'topology.kubernetes.io/zone',
        'kubernetes.io/hostname',
      ]);
      const budgets = ofKind('PodDisruptionBudget').filter(({ spec }) => isSelected(spec.selector, labels));
      expect(budgets.map(({ spec }) => spec.maxUnavailable)).toEqual([1]);
    }
  });

  it('keeps the volume claim template unchanged, because Kubernetes refuses updates to it', () => {
    const [storage] = ofKind('StatefulSet').filter(({ metadata }) => metadata.name === 'storage');
    expect(storage?.spec.volumeClaimTemplates).toEqual([
      {
        metadata: { name: 'data' },
        spec: { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '20Gi' } } },
      },
    ]);
  });

  it('lists every NATS server in the routes and in the client settings', () => {
    const [nats] = ofKind('StatefulSet').filter(({ metadata }) => metadata.name === 'nats');
    const hosts = Array.from({ length: nats?.spec.replicas as number }, (_, i) => `nats://nats-${i}.nats`);
    const [settings] = ofKind('ConfigMap').filter(({ data }) => data?.['CIRCLET_NATS_SERVERS'] !== undefined);
    expect(settings?.data?.['CIRCLET_NATS_SERVERS']?.split(',')).toEqual(hosts.map((host) => `${host}:4222`));
    expect(NATS_SERVERS.map((host) => `nats://${host}`)).toEqual(hosts);
  });

  it('replaces NATS servers no faster than their DNS records expire', () => {
    const nats = ofKind('StatefulSet').find(({ metadata }) => metadata.name === 'nats');
    expect(nats?.spec.minReadySeconds).toBeGreaterThan(30);
  });

  it('lets NATS servers advertise their addresses', () => {
    expect(natsConfig(manifests)['nats.conf']).not.toContain('no_advertise');
  });

  it('allows each role exactly the NATS subjects that it uses', () => {
    const lists = [
      ...(natsConfig(manifests)['nats.conf'] ?? '').matchAll(/(?:publish|subscribe): (\[.*\])/g),
    ];
    const allowed = lists.map(([, list = '']) => JSON.parse(list) as unknown);
    const needed = (['storage', 'coordinator'] as const).flatMap((role) => {
      const { publish, subscribe } = permissionsOf('circlet', role);
      return [publish, subscribe];
    });
    expect(allowed).toEqual(needed);
  });

  it('has a configuration that nats-server accepts', () => {
    // Mirrors the container's directories, because nats.conf includes keys.conf by a relative path.
    const root = join(scratch, overlay);
    const [directory, tls] = [join(root, 'etc/nats'), join(root, 'secrets/tls')];
    for (const each of [directory, tls, join(root, 'secrets/nats')]) mkdirSync(each, { recursive: true });
    writeFileSync(join(root, 'secrets/nats/keys.conf'), newSecretFiles([])['nats-keys.conf']);
    const files = natsConfig(manifests);
    const certificate = ['req', '-x509', '-newkey', 'rsa:2048', '-nodes', '-subj', '/CN=nats'];
    if (files['tls.conf']?.includes('cert_file') === true)
      spawnSync('openssl', [...certificate, '-keyout', join(tls, 'tls.key'), '-out', join(tls, 'tls.crt')]);
    for (const [name, config] of Object.entries(files))
      writeFileSync(
        join(directory, name),
        config.replaceAll('/secrets/tls/ca.crt', join(tls, 'tls.crt')).replaceAll('"/secrets/tls', `"${tls}`),
      );
    const [nats] = containers.filter(({ name }) => name === 'nats');
    const file = must(nats?.args?.[1], 'a configuration').replace('/etc/nats', directory);
    const { status, stderr } = spawnSync(must(findNatsServer(), 'nats-server'), ['-t', '-c', file], {
      env: { SERVER_NAME: 'nats-0@zone-a' },
      encoding: 'utf8',
    });
    expect(status).toBe(0);
    expect(status === 0 ? '' : stderr).toBe('');
  });
});

it.runIf(hasKubectl)('the base contains no secret', () => {
  const base = join(import.meta.dirname, 'base');
  const { stdout } = spawnSync('kubectl', ['kustomize', base], { encoding: 'utf8' });
  expect(stdout).toContain('kind: StatefulSet');
  expect(stdout).not.toMatch(/^kind: Secret$|\bSU[A-Z0-9]{56}\b|PRIVATE KEY/m);
});

function natsConfig(manifests: readonly Manifest[]): Labels {
  return must(
    manifests.find(({ kind, data }) => kind === 'ConfigMap' && data?.['nats.conf'] !== undefined)?.data,
    'nats.conf',
  );
}

/** TypeScript's errors for the manifests as literals. Unlike the schemas, it rejects unknown fields. */
function typeErrors(manifests: readonly Manifest[]): string {
  const lines = manifests.map(({ apiVersion, kind }, i) => {
    const type = `import('kubernetes-models/${apiVersion}/${kind}').I${kind}`;
    return `export const m${i}: ${type} = ${JSON.stringify(manifests[i])};`;
  });
  // Inside the repository, so that the types resolve.
  const directory = mkdtempSync(join(import.meta.dirname, '.scratch-'));
  const file = join(directory, 'manifests.ts');
  try {
    writeFileSync(file, lines.join('\n'));
    const options = ['--ignoreConfig', '--noEmit', '--skipLibCheck', '--module', 'nodenext'];
    return spawnSync('tsc', [...options, file], { encoding: 'utf8' }).stdout;
  } finally {
    rmSync(directory, { recursive: true });
  }
}
