import { isLoopback } from '@circlet/shared/config/allowed-hosts.ts';
import type { EmbeddedCluster } from './embedded.ts';
import { VERSION } from './version.ts';

/**
 * Returns the text that a development cluster prints when it is ready. Every command in it works when pasted.
 * `dataDir` is undefined with `--memory`.
 */
export function banner(
  { url, adminUrl, replicas }: Pick<EmbeddedCluster, 'url' | 'adminUrl' | 'replicas'>,
  host: string,
  dataDir: string | undefined,
  hasTraces = false,
): string {
  const key = `${url}/v1/atomic/demo/hello`;
  return `
  Circlet is serving at ${url}   (version ${VERSION}, ${replicas.length} storage nodes, 1 coordinator, data in ${dataDir ?? 'memory'})
  The console is at ${url}/console

    curl -i -X PUT ${key} -H 'Content-Type: text/plain' -d 'hello, world'
    curl -i ${key}
    curl -s ${url}/v1/cluster/nodes

  A bucket has two separate kinds of key. Most programs should start with these atomic keys, which
  always have one value.

  The keys under /v1/kv are ordinary keys, which accept writes even without a majority. If two PUTs
  are concurrent, or the second lacks ?replace=1, both values stay as siblings, and a GET then
  answers 300. To let the last write win instead, set reconcile=lww on the bucket:

    curl -X PUT ${url}/v1/buckets/demo -H 'Content-Type: application/json' -d '{"reconcile":"lww"}'
${
  hasTraces
    ? `
  Traces of recent requests: ${url}/console/traces
`
    : ''
}
  The admin API for membership changes ("circlet cluster --help") is at ${adminUrl}.
  This is a development cluster: no credentials, one process, ${isLoopback(host) ? 'loopback only' : `open to whoever reaches it on ${host}`}.
  Ctrl-C stops it; the data ${dataDir === undefined ? 'is lost' : 'stays'}.
`;
}
