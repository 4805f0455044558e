// The part of kubectl that `circlet kubernetes` uses, on a JSON file of objects. deploy/kustomize/operators.long.test.ts
// runs the same commands on a real API server.
import { readFileSync, writeFileSync } from 'node:fs';

const file = process.env.FAKE_CLUSTER;
const args = process.argv.slice(2);
const namespace = args[0] === '-n' ? args.splice(0, 2)[1] : undefined;
const [verb, what] = args;
let objects = JSON.parse(readFileSync(file, 'utf8'));
const kindOf = (object) => `${object.kind.toLowerCase()}s`;
const isSame = (a, b) =>
  a.kind === b.kind && a.metadata.name === b.metadata.name && a.metadata.namespace === b.metadata.namespace;

if (verb === 'get') {
  const only = args.find((arg) => arg.startsWith('--field-selector'))?.split('=')[2];
  const items = objects.filter(
    (object) =>
      what.split(',').includes(kindOf(object)) &&
      (namespace ?? object.metadata.namespace) === object.metadata.namespace &&
      (only ?? object.metadata.name) === object.metadata.name,
  );
  process.stdout.write(JSON.stringify({ items }));
} else if (verb === 'create' || verb === 'replace') {
  const object = JSON.parse(readFileSync(0, 'utf8'));
  object.metadata.creationTimestamp = new Date().toISOString();
  objects = [...objects.filter((each) => !isSame(each, object)), object];
  writeFileSync(file, JSON.stringify(objects));
} else if (verb === 'port-forward' && objects.some(({ metadata, port }) => metadata.name === what && port)) {
  // The pod's `port` is that of a server of the test.
  const { port } = objects.find(({ metadata }) => metadata.name === what);
  // A fault that a test can ask for: a kubectl that is slow to open its ports.
  await new Promise((resolve) => setTimeout(resolve, Number(process.env.FAKE_FORWARD_MS ?? 0)));
  process.stdout.write(
    `Forwarding from 127.0.0.1:${port} -> 8080\nForwarding from 127.0.0.1:${port} -> 8180\n`,
  );
  setInterval(() => undefined, 60_000);
} else if (verb !== 'config' && verb !== 'patch') {
  process.stderr.write(`error: ${verb} is forbidden\n`);
  process.exitCode = 1;
}
