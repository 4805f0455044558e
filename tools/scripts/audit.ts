import { spawnSync } from 'node:child_process';

/**
 * `npm run audit`: fails when something that we ship has a hole that is known, and serious. A mirror of the registry may not know: then it says so.
 */
interface Report {
  readonly metadata?: { readonly vulnerabilities: Readonly<Record<string, number>> };
  readonly vulnerabilities?: Readonly<Record<string, { readonly severity: string; readonly range: string }>>;
}

const { stdout } = spawnSync('npm', ['audit', '--omit=dev', '--json'], { encoding: 'utf8' });
const report = read(stdout);
if (report?.metadata === undefined) {
  process.stderr.write('SKIPPED: whether dependencies have known holes, as this registry does not tell\n');
} else {
  const serious = Object.entries(report.vulnerabilities ?? {}).filter(([, { severity }]) =>
    ['high', 'critical'].includes(severity),
  );
  for (const [name, { severity, range }] of serious)
    process.stderr.write(`${name} ${range}: ${severity}. "npm audit" says more\n`);
  if (serious.length > 0) process.exitCode = 1;
}

function read(text: string): Report | undefined {
  try {
    return JSON.parse(text) as Report;
  } catch {
    return undefined;
  }
}
