import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { NewUser } from '../testing/new-user.ts';

/** Go asks no server about a path with ".git", and git is sent to the local repository. */
const ADDRESS = 'git.example.com/team/circlet.git';
const MODULE = `${ADDRESS}/clients/go`;
const OLD_REPLACE = 'go mod edit -require=circlet@v0.0.0 -replace=circlet=../circlet/clients/go';
const OLD_PROGRAM = `package main
import "circlet"
func main() { _, err := circlet.New(circlet.Config{}); println(err == nil) }`;

const user = new NewUser();
Object.assign(user.env, {
  // A new user would first compile the standard library.
  GOCACHE: execFileSync('go', ['env', 'GOCACHE'], { encoding: 'utf8' }).trim(),
  GOPROXY: 'off',
  GOSUMDB: 'off',
  GOFLAGS: '-mod=mod -modcacherw -buildvcs=false',
});
let clone: string;
beforeAll(() => {
  clone = user.cloneRepository();
});
afterAll(() => user.leave());

const read = (file: string) => readFileSync(join(clone, file), 'utf8');
const setAddress = (args: string) =>
  user.run(`${process.execPath} tools/scripts/set-address.ts ${args}`, clone);
const filesWith = async (text: string) =>
  (await user.run(`git grep -liF '${text}' -- ':!tools/scripts/set-address*' || true`, clone)).stdout;

function inNewModule(program: string, commands: string, env = {}) {
  const folder = mkdtempSync(join(user.home, 'module-'));
  writeFileSync(join(folder, 'main.go'), program);
  return user.run(`go mod init shop 2>&1; ${commands}`, folder, env);
}

it.each([
  '',
  'circlet',
  'git@example.com:team/circlet',
  'github.com/team',
  `${ADDRESS} --registry https://x`,
])('set-address refuses "%s" and changes nothing', async (args) => {
  const changes = () => user.run('git diff', clone);
  const before = await changes();
  await expect(setAddress(args)).rejects.toThrow(/ended with 2:\n".*" is not .*\nusage: /);
  expect(await changes()).toEqual(before);
});

it('set-address names the repository everywhere, and a second address leaves nothing of the first', async () => {
  await setAddress('https://github.com/First-Owner/circlet.git');
  const page = 'https://github.com/First-Owner/circlet';
  expect(JSON.parse(read('package.json')).repository.url).toBe(`git+${page}.git`);
  expect(read('clients/python/pyproject.toml')).toContain(`\nurls.Repository = "${page}"\n`);
  expect(read('docs/install.md')).toContain(`(${page}/releases)`);
  expect(read('docs/install.md')).toMatch(/docker run .* ghcr\.io\/first-owner\/circlet-dev:/);
  expect(read('docs/reference/go.md')).toContain('go get github.com/First-Owner/circlet/clients/go@latest');

  await setAddress(ADDRESS);
  expect(await filesWith('first-owner')).toBe('');
  expect(read('docs/reference/go.md')).toContain(read('clients/go/example/main.go'));
  expect(read('clients/testing/install.ts')).toContain(`-replace=${MODULE}=`);
  expect((await user.run('gofmt -l . && go vet ./...', join(clone, 'clients/go'))).stdout).toBe('');
  expect((await setAddress(ADDRESS)).stdout).toBe('');
});

it('after set-address, "go get" finds the module in the repository', async () => {
  await setAddress(ADDRESS);
  await user.run(
    'git -c user.name=test -c user.email=test@example.org commit -qam address && git tag clients/go/v0.9.0',
    clone,
  );
  const config = join(user.home, 'gitconfig');
  writeFileSync(
    config,
    `[url "file://${clone}"]\ninsteadOf = https://${ADDRESS.replace(/\.git$/, '')}\n[protocol]\nallow = never\n[protocol "file"]\nallow = always\n`,
  );
  // `go get` would also ask the host about each shorter path. So git fills a cache, which then serves as the proxy.
  const cache = join(user.home, 'from-git');
  const env = { GIT_CONFIG_GLOBAL: config, GOMODCACHE: cache, GOPROXY: 'direct' };
  await user.run(`go mod download ${MODULE}@v0.9.0`, user.home, env);
  const { stdout } = await inNewModule(
    read('clients/go/example/main.go'),
    `go get ${MODULE}@latest && go build . ${MODULE}/... && go list -m ${MODULE}`,
    { GOMODCACHE: join(user.home, 'from-proxy'), GOPROXY: `file://${cache}/cache/download` },
  );
  expect(stdout).toContain(`${MODULE} v0.9.0\n`);
});

it('after set-address, a program that imports "circlet" through a replace still runs', async () => {
  await setAddress(ADDRESS);
  expect((await inNewModule(OLD_PROGRAM, `${OLD_REPLACE} && go run .`)).stderr).toBe('true\n');
});
