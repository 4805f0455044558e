import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { must } from '@circlet/shared/assert.ts';
import { BackendTLSPolicy, HTTPRoute } from '@kubernetes-models/gateway-api/gateway.networking.k8s.io/v1';
import { PodMonitor } from '@kubernetes-models/prometheus-operator/monitoring.coreos.com/v1';
import { describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { isSelected, type Manifest, manifestsIn, workloadsOf } from '../testing/manifests.ts';
import { render, renderedFile } from './render.ts';

const hasKubectl = spawnSync('kubectl', ['version', '--client']).status === 0;
if (!hasKubectl)
  process.stderr.write('SKIPPED: the components that no overlay uses, as kubectl is not installed\n');

const named = (manifests: readonly Manifest[], kind: string) =>
  must(
    manifests.find((each) => each.kind === kind && each.metadata.name === 'circlet'),
    kind,
  );
const TLS_PORT = { name: 'https', port: 443, appProtocol: 'https', targetPort: 'http' };

it('with "https" the Ingress targets a port that proxies recognize as TLS, and keeps its nginx settings', () => {
  const manifests = manifestsIn(readFileSync(renderedFile('production'), 'utf8'));
  const { spec, metadata } = named(manifests, 'Ingress');
  expect(spec.rules[0].http.paths[0].backend.service).toEqual({ name: 'circlet', port: { name: 'https' } });
  expect(named(manifests, 'Service').spec.ports).toEqual([expect.objectContaining({ port: 80 }), TLS_PORT]);
  expect(metadata.annotations).toMatchObject({
    'nginx.ingress.kubernetes.io/backend-protocol': 'HTTPS',
    'nginx.ingress.kubernetes.io/proxy-next-upstream': 'off',
  });
});

/** These need CRDs or OpenShift, so an overlay that used them could not be applied to every cluster. */
describe.runIf(hasKubectl)('components that no overlay uses', () => {
  it('"gateway" routes only /v1 to a port of the Service, without retries, and lets watches last', () => {
    const manifests = manifestsIn(render('dev', ['gateway']));
    const route = named(manifests, 'HTTPRoute');
    expect(() => new HTTPRoute(route).validate()).not.toThrow();
    expect(route.spec.rules).toEqual([
      {
        matches: [{ path: { type: 'PathPrefix', value: '/v1' } }],
        backendRefs: [{ name: 'circlet', port: named(manifests, 'Service').spec.ports[0].port }],
        timeouts: { request: '75s' },
      },
      {
        matches: [{ path: { type: 'PathPrefix', value: '/v1/watch' } }],
        backendRefs: route.spec.rules[0].backendRefs,
        timeouts: { request: '0s' },
      },
    ]);
  });

  it('"https-gateway" moves the route to the TLS port and has a policy for that port', () => {
    const manifests = manifestsIn(render('staging', ['gateway', 'https-gateway']));
    const policy = named(manifests, 'BackendTLSPolicy');
    expect(() => new BackendTLSPolicy(policy).validate()).not.toThrow();
    expect(named(manifests, 'Service').spec.ports).toContainEqual(TLS_PORT);
    expect(policy.spec.targetRefs).toMatchObject([{ name: 'circlet', sectionName: TLS_PORT.name }]);
    const rule = { backendRefs: [{ name: 'circlet', port: TLS_PORT.port }] };
    expect(named(manifests, 'HTTPRoute').spec.rules).toMatchObject([rule, rule]);
  });

  it('"https-traefik" names its ServersTransport as Traefik does', () => {
    const manifests = manifestsIn(render('production', ['https-traefik']));
    const transport = named(manifests, 'ServersTransport');
    expect(named(manifests, 'Service').metadata.annotations).toEqual({
      'traefik.ingress.kubernetes.io/service.serverstransport': `circlet-production-${transport.metadata.name}@kubernetescrd`,
    });
  });

  it('"openshift" leaves every user and group id to the platform', () => {
    const text = render('dev', ['backup', 'openshift']);
    expect(text).not.toMatch(/(runAsUser|runAsGroup|fsGroup):/);
    for (const { pod } of workloadsOf(manifestsIn(text)))
      expect(pod.securityContext).toMatchObject({ runAsNonRoot: true });
  });

  it('"pod-monitor" scrapes the metrics port of coordinators and storage pods', () => {
    const manifests = manifestsIn(render('staging', ['pod-monitor']));
    const monitor = named(manifests, 'PodMonitor');
    expect(() => new PodMonitor(monitor).validate()).not.toThrow();
    const scraped = workloadsOf(manifests)
      .filter(({ labels }) => isSelected(monitor.spec.selector, labels))
      .flatMap(({ pod }) => pod.containers)
      .filter(({ ports }) => ports?.some(({ name }) => name === monitor.spec.podMetricsEndpoints[0].port));
    expect(scraped.map(({ name }) => name)).toEqual(['coordinator', 'storage']);
  });
});

it("Jaeger refuses spans before Go's memory limit, which is below the container's", () => {
  const manifests = manifestsIn(readFileSync(renderedFile('dev'), 'utf8'));
  const [container] =
    workloadsOf(manifests).find(({ manifest }) => manifest.metadata.name === 'jaeger')?.pod.containers ?? [];
  const config = parse(
    manifests.find(({ metadata }) => metadata.name.startsWith('circlet-jaeger'))?.data?.['config.yaml'] ?? '',
  );
  const mib = (size = '') => Number.parseInt(size, 10) * (size.includes('Gi') ? 1024 : 1);
  const goMib = mib(container?.env?.find(({ name }) => name === 'GOMEMLIMIT')?.value);
  expect(config.service.pipelines['traces/others'].processors).toContain('memory_limiter');
  expect(config.processors.memory_limiter.limit_mib).toBeLessThan(goMib);
  expect(goMib).toBeLessThan(0.8 * mib(container?.resources.limits['memory']));
});
