import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { hasHistory, previousReleaseIn } from '@circlet/cluster/testing/earlier-release.ts';
import { RELEASE } from '@circlet/shared/testing/releases.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { describe, expect, test } from 'vitest';
import { BUN, boringSslHandshake } from '../../testing/boringssl.ts';
import { callCli } from '../../testing/in-process.ts';
import { overlayPath } from '../../testing/overlay.ts';

const WARNING = 'Envoy';

/** An overlay, and `circlet kubernetes` of today and of earlier releases for it. */
function setUp() {
  const overlay = overlayPath();
  const argsOf = (line: string) => {
    const [command = '', ...rest] = line.split(' ');
    return ['kubernetes', command, overlay, ...rest];
  };
  return {
    handshake: () => boringSslHandshake(overlay),
    released: (commit: string, line: string) => {
      const bin = join(previousReleaseIn(temporaryFolder(), commit), 'cli/bin/circlet.mjs');
      execFileSync(process.execPath, [bin, ...argsOf(line)], { stdio: 'pipe' });
    },
    today: async (line: string) => {
      const { code, stderr } = await callCli(argsOf(line));
      expect(code, stderr).toBe(0);
      return stderr;
    },
  };
}

describe.runIf(BUN !== undefined && hasHistory(RELEASE.v020))(
  'a CA of 0.2.0, which BoringSSL refuses',
  () => {
    test('the commands of an overlay advise "rotate ca", and BoringSSL connects from its second step on', async () => {
      const { released, today, handshake } = setUp();
      released(RELEASE.v020, 'init --registry none --ingress gateway --host kv.example.org --gateway a/b/c');
      expect(await handshake()).toBe('UNSUPPORTED_CONSTRAINT_TYPE');
      for (const line of [
        'upgrade',
        'renew',
        'grant shop --bucket carts',
        'revoke shop',
        'credentials',
        'rotate --continue',
      ])
        expect(await today(line), line).toMatch(/Envoy.*circlet kubernetes rotate '.*' ca/);

      expect(await today('rotate ca')).not.toContain(WARNING);
      for (const step of [1, 2, 3]) {
        expect(await today(`rotate --applied ${step}`)).not.toContain(WARNING);
        expect(await handshake()).toBe('ok');
      }
    });

    test('a rotation that 0.2.0 began starts again with another CA, so BoringSSL is never cut off', async () => {
      const { released, today, handshake } = setUp();
      released(RELEASE.format8, 'init --registry none');
      expect(await today('credentials')).not.toContain(WARNING);
      released(RELEASE.v020, 'rotate ca');
      for (const step of [1, 2]) {
        expect(await today('rotate --applied 1')).toContain(`Step ${step} of 3`);
        expect(await handshake()).toBe('ok');
      }
    });

    test('a rotation that already signs with such a CA is to be finished and repeated', async () => {
      const { released, today } = setUp();
      await today('init --registry none');
      released(RELEASE.v020, 'rotate ca');
      released(RELEASE.v020, 'rotate --applied 1');
      expect(await today('rotate --applied 2')).toMatch(/Step 3 of 3.*Envoy.*Finish the rotation/s);
    });
  },
);
