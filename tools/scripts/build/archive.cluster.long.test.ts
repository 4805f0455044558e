import { spawnSync } from 'node:child_process';
import { chmodSync, cpSync, existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { findNatsServer } from '@circlet/cluster/nats-server.ts';
import { newSecrets } from '@circlet/shared/io/secrets.ts';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { copyInto, copyLibraryInto, librariesOf } from '../../../deploy/testing/images.ts';
import { type NetworkNamespace, networkNamespace } from '../../../deploy/testing/network-namespace.ts';
import manifest from '../../../package.json' with { type: 'json' };
import { NewUser } from '../../testing/new-user.ts';
import { findProgram } from '../ensure-programs.ts';
import { ROOT } from './bundle.ts';

const NAME = `circlet-${manifest.version}-linux-${process.arch}`;
const INSTALLED = `/opt/my tools/${NAME}`;
/** What docs/install.md requires. */
const COMMON_LIBRARY = /^(ld-linux|lib(c|m|dl|rt|pthread|atomic|stdc\+\+|gcc_s)\.so)/;

const canIsolate = spawnSync('unshare', ['--net', '--mount', 'true']).status === 0;

describe.skipIf(!canIsolate)('the archive, read-only on a machine without Node or a network', () => {
  let user: NewUser;
  let root: string;
  let network: NetworkNamespace;

  beforeAll(async () => {
    user = new NewUser();
    root = join(user.home, 'root');
    network = await networkNamespace();
    for (const folder of ['opt/my tools', 'proc', 'dev', 'home'])
      mkdirSync(join(root, folder), { recursive: true });
    await user.run(`npm run archive -- --out ${user.home}`, ROOT);
    await user.run(`tar -xzf ${NAME}.tar.gz -C 'root/opt/my tools'`, user.home);

    for (const program of ['/bin/sh', '/usr/bin/readlink', findNatsServer()!]) {
      copyInto(root, program, `/bin/${basename(program)}`);
      for (const library of librariesOf(program)) copyLibraryInto(root, library);
    }
    for (const library of librariesOf(process.execPath))
      if (COMMON_LIBRARY.test(basename(library))) copyLibraryInto(root, library);
    symlinkSync(`..${INSTALLED}/circlet`, join(root, 'bin/circlet'));
    cpSync(join(ROOT, 'examples/reconcilers/max-number.ts'), join(root, 'reconcilers/max-number.ts'));
    writeFileSync(join(root, 'secrets'), newSecrets());
    chmodSync(join(root, 'home'), 0o777);
    writeFileSync(
      join(user.home, 'enter'),
      `mount --bind -o ro 'root/opt' 'root/opt' && mount -t proc proc root/proc && mount --rbind /dev root/dev &&
       exec env -i PATH=/bin "$(command -v chroot)" --userspec=65534:65534 root /bin/sh -ec "cd /home; $SCRIPT"`,
    );
  }, 600_000);
  afterEach(() => user.interruptAll());
  afterAll(async () => {
    network[Symbol.dispose]();
    await user.leave();
  });

  const enter = () => `exec ${network.enter} unshare --mount sh enter`;
  const run = (SCRIPT: string) => user.run(enter(), user.home, { SCRIPT });
  const start = (command: string, ready: RegExp) =>
    user.start(enter(), user.home, ready, { SCRIPT: `exec ${command}` });
  const curl = async (path: string) =>
    (await user.run(`${network.enter} curl -fsSL --noproxy '*' http://127.0.0.1:8080${path}`, ROOT)).stdout;

  it.runIf(findProgram('bsdtar'))(
    "macOS's tar packs the same files, with the same modes and owners",
    async () => {
      const bsd = join(user.home, 'bsd');
      mkdirSync(bsd);
      symlinkSync(findProgram('bsdtar')!, join(bsd, 'tar'));
      await user.run(`PATH="${bsd}:$PATH" npm run archive -- --out ${bsd}`, ROOT);
      const list = async (folder: string) =>
        (await user.run(`tar -tvzf ${NAME}.tar.gz | awk '{ print $1, $2, $6 }' | sort`, folder)).stdout;
      expect(await list(bsd)).toContain(`-rwxr-xr-x 0/0 ${NAME}/circlet`);
      expect(await list(bsd)).toBe(await list(user.home));
    },
    600_000,
  );

  it('the archive runs by its own path and through a link, and has its README and licences', async () => {
    expect(await run(`command -v node || true; circlet --version; '${INSTALLED}/circlet' --version`)).toEqual(
      {
        stdout: `${manifest.version}\n`.repeat(2),
        stderr: '',
      },
    );
    const read = (path: string) => readFileSync(join(root, INSTALLED, path), 'utf8');
    expect(read('README.md')).toContain('./circlet dev');
    expect(read('LICENSE')).toContain('MIT');
    expect(read('node/LICENSE')).toContain('Node.js');
    expect(read('dist/THIRD-PARTY-NOTICES.txt')).toMatch(/^commander /m);
  });

  it('the archive\'s "circlet dev" serves the commands and the console, and keeps its data across a restart', async () => {
    const command = 'circlet dev --traces --reconcilers /reconcilers';
    const dev = await start(command, /Ctrl-C/);
    await run('circlet buckets set scores reconcile=max-number; circlet put scores ada 7');
    await expect(
      run(`circlet lock locks job -- sh -c 'echo "token $CIRCLET_FENCING_TOKEN"; exit 9'`),
    ).rejects.toThrow(/ended with 9:\ntoken \d+\n$/);
    expect(await curl('/console')).toMatch(/<!doctype html>/i);
    await dev.interrupt();
    expect(dev.output()).not.toMatch(/warn|error/i);
    await start(command, /Ctrl-C/);
    expect((await run('circlet get scores ada')).stdout.trim()).toBe('7');
  });

  it('the archive\'s "circlet test-cluster" starts a cluster and stops a replica', async () => {
    const commands = `'{"kind":"start"}' '{"kind":"stopReplica","name":"storage-0"}'`;
    expect(await run(`printf '%s\\n' ${commands} | circlet test-cluster`)).toEqual({
      stdout: expect.stringMatching(/^\{"result":\{"url":"http:.*\n\{"result":null\}\n$/),
      stderr: '',
    });
  });

  it('the archive\'s "circlet storage" and "circlet coordinator" form a cluster over NATS', async () => {
    await start('nats-server --addr 127.0.0.1', /ready/);
    const pods = [
      ...[0, 1, 2].map((i) => `storage --name s${i} --initial-members s0,s1,s2 --data-dir s${i}`),
      'coordinator --name c0',
    ];
    await Promise.all(
      pods.map((pod, i) =>
        start(`circlet ${pod} --secrets-file /secrets --insecure-dev --metrics-port 946${i}`, /"started"/),
      ),
    );
    await expect.poll(() => curl('/healthz/ready'), { timeout: 60_000, interval: 500 }).toBeDefined();
    await run('circlet put demo hello hi');
    expect(await curl('/v1/kv/demo/hello')).toBe('hi');
  });

  it('the archive starts a node on rocksdb, and has the notices of that library', async () => {
    await start('nats-server --addr 127.0.0.1', /ready/);
    const node = 'storage --engine rocksdb --name r0 --initial-members r0,r1,r2 --data-dir r0';
    await start(`circlet ${node} --secrets-file /secrets --insecure-dev`, /"started"/);
    expect(existsSync(join(root, 'home/r0/store.rocksdb/CURRENT'))).toBe(true);
    expect(readFileSync(join(root, INSTALLED, 'dist/THIRD-PARTY-NOTICES.txt'), 'utf8')).toMatch(
      /contains RocksDB \d.*^@harperfast\/rocksdb-js .*^msgpackr /ms,
    );
  });
});
