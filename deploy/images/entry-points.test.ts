import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';

const read = (path: string) => readFileSync(new URL(path, import.meta.url), 'utf8');

test.each(['storage', 'coordinator'])(
  "the %s image gives Node the flags of its script's first line",
  (role) => {
    const script = `${role}/bin/${role}.mjs`;
    const flags = read(`../../${script}`).split('\n')[0]?.split(' ').slice(3) ?? [];
    const command = ['node', ...flags, '--import', '/app/otel/register.mjs', `/app/${script}`];
    expect(read('Containerfile')).toContain(`ENTRYPOINT ${JSON.stringify(command).replaceAll(',', ', ')}\n`);
  },
);
