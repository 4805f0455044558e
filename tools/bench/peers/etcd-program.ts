import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT } from '../../docs/repository-files.ts';
import { print } from '../runner/report.ts';

const ETCD_VERSION = '3.7.5';
const MODULE = 'go.etcd.io/etcd/server/v3';

/** Returns the path of the etcd that the benchmarks compare with. The first call builds it with Go. */
export function etcdProgram(): string {
  const folder = join(ROOT, '.tools', `etcd-${ETCD_VERSION}`);
  const program = join(folder, 'etcd');
  if (existsSync(program)) return program;
  print(`Building etcd ${ETCD_VERSION} with Go, which takes a few minutes.`);
  mkdirSync(folder, { recursive: true });
  // `go install` refuses etcd's module, which has a `replace`, so another module requires it.
  writeFileSync(join(folder, 'go.mod'), `module etcd\n\ngo 1.27\n\nrequire ${MODULE} v${ETCD_VERSION}\n`);
  execFileSync('go', ['build', '-C', folder, '-mod=mod', '-o', program, MODULE], {
    env: { ...process.env, CGO_ENABLED: '0' },
    // Go reports its downloads on stderr, which a benchmark keeps for errors.
    stdio: ['ignore', process.stdout, process.stdout],
  });
  return program;
}
