import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { freePorts } from '@circlet/cluster/free-ports.ts';
import { clusterForFile } from '@circlet/cluster/testing/fixtures.ts';
import { until } from '@circlet/cluster/testing/until.ts';
import { must } from '@circlet/shared/assert.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { describe, expect, it, onTestFinished } from 'vitest';
import { findProgram } from '../tools/scripts/ensure-programs.ts';

const PAGE = readFileSync(join(import.meta.dirname, 'migrating.md'), 'utf8');
const CLI = join(import.meta.dirname, '../cli/bin/circlet.mjs');
/** Every byte, and a line break at the end, which a shell would drop. */
const BINARY = Buffer.from([...Array(256).keys(), 10]);
const IN_TEN_MINUTES = Math.floor(Date.now() / 1000) + 600;
const IN_2025 = 1_750_000_000;
const { url } = await clusterForFile();

function blocksOf(store: string, language: string): string[] {
  const section = must(
    PAGE.split('\n## ').find((each) => each.startsWith(`${store}\n`)),
    `the page has ${store}`,
  );
  return [...section.matchAll(new RegExp(`^\`\`\`${language}\n(.*?)^\`\`\``, 'gms'))].map(
    ([, block = '']) => block,
  );
}

/** Runs commands of the page. `setup` defines the store's own command. */
function run(commands: readonly string[], cwd: string, setup = '') {
  const circlet = `circlet() { "${process.execPath}" "${CLI}" --url ${url} "$@"; }`;
  const script = ['set -eo pipefail', circlet, setup, ...commands].join('\n');
  const { status, stdout, stderr } = spawnSync('bash', ['-c', script], { cwd, encoding: 'utf8' });
  // A slow import also shows its progress.
  return { status, stdout, messages: stderr.replaceAll(/^.* records? .* for \d+s.*\n/gm, '') };
}

async function read(bucket: string, key: string) {
  const response = await fetch(`${url}/v1/kv/${bucket}/${encodeURIComponent(key)}?r=all`);
  if (response.status === 404) return undefined;
  const bytes = Buffer.from(await response.arrayBuffer());
  const { headers } = response;
  const ttl = headers.get('circlet-ttl');
  return {
    bytes,
    text: bytes.toString(),
    minutesLeft: ttl === null ? undefined : Math.ceil(Number(ttl) / 300) * 5,
    headers,
  };
}

async function serve(command: string, args: readonly string[], isUp: () => unknown): Promise<void> {
  const server = spawn(command, args, { stdio: 'ignore' });
  onTestFinished(() => void server.kill('SIGKILL'));
  await until(`${command} serves`, async () => Boolean(isUp()));
}

describe.runIf(findProgram('jq'))('the recipes for other stores', { timeout: 120_000 }, () => {
  it.runIf(findProgram('redis-server'))(
    'the recipe for Redis keeps bytes, TTLs and collections, and fails for what it cannot keep',
    async () => {
      const folder = temporaryFolder();
      const socket = join(folder, 'socket');
      const redis = (args: readonly string[], input?: Buffer) =>
        execFileSync('redis-cli', ['-e', '-s', socket, ...args], { input, stdio: 'pipe' });
      await serve('redis-server', ['--port', '0', '--unixsocket', socket, '--dir', folder], () =>
        redis(['PING']),
      );
      const lengths = [0, 1, 2, 3, BINARY.length];
      for (const length of lengths)
        redis(['-x', 'SET', `bytes:${length}`], BINARY.subarray(BINARY.length - length));
      redis(['SET', 'a "Zoë"\nb', 'tea', 'EX', '590']);
      redis(['HSET', 'hash', 'name', 'Zoë', '1', 'one']);
      redis(['RPUSH', 'list', 'b', 'a']);
      redis(['SADD', 'set', 'a']);
      redis(['EVAL', "for i = 1, 500 do redis.call('SET', 'many:' .. i, i) end", '0']);
      writeFileSync(join(folder, 'dump.lua'), blocksOf('Redis', 'lua').join(''));
      const copy = () =>
        run(blocksOf('Redis', 'sh'), folder, `redis-cli() { command redis-cli -s ${socket} "$@"; }`);

      expect(copy()).toMatchObject({ status: 0, messages: '', stdout: expect.stringContaining('509') });
      for (const length of lengths)
        expect(await read('sessions', `bytes:${length}`)).toMatchObject({
          bytes: BINARY.subarray(BINARY.length - length),
          minutesLeft: undefined,
        });
      expect(await read('sessions', 'a "Zoë"\nb')).toMatchObject({ text: 'tea', minutesLeft: 10 });
      expect(JSON.parse((await read('sessions', 'hash'))?.text ?? '')).toEqual({ name: 'Zoë', 1: 'one' });
      expect(await read('sessions', 'list')).toMatchObject({ text: '["b","a"]' });
      expect(await read('sessions', 'set')).toMatchObject({ text: '["a"]' });

      redis(['ZADD', 'ranks', '1', 'a']);
      redis(['-x', 'RPUSH', 'blobs'], BINARY);
      redis(['-n', '1', 'SET', 'elsewhere', '1']);
      const { status, messages } = copy();
      expect(status).toBe(1);
      for (const part of ['2 records of - failed', '"ranks"', '"blobs"', 'Database 1 has keys'])
        expect(messages).toContain(part);
      redis(['SHUTDOWN', 'NOSAVE']);
      expect(copy().status).not.toBe(0);
    },
  );

  it.runIf(findProgram('etcd') && findProgram('etcdctl'))(
    'the recipe for etcd keeps bytes, and the time left of each lease',
    async () => {
      const folder = temporaryFolder();
      const [client = '', peer = ''] = (await freePorts(2)).map((port) => `http://127.0.0.1:${port}`);
      const etcdctl = (args: readonly string[], input?: Buffer) =>
        execFileSync('etcdctl', ['--endpoints', client, ...args], { input, stdio: 'pipe', encoding: 'utf8' });
      const urls = [
        `--listen-client-urls=${client}`,
        `--advertise-client-urls=${client}`,
        `--listen-peer-urls=${peer}`,
      ];
      await serve('etcd', [`--data-dir=${folder}/etcd`, ...urls], () => etcdctl(['put', '/app/empty', '']));
      etcdctl(['put', '/app/Zoë'], BINARY);
      // The ids of consecutive leases differ only in digits that a double lacks.
      for (const seconds of [590, 1190, 1790]) {
        const [, lease = ''] = etcdctl(['lease', 'grant', `${seconds}`]).split(' ');
        if (seconds < 1790) etcdctl(['put', `/lease/${seconds}`, 'x', '--lease', lease]);
      }

      expect(run(blocksOf('etcd', 'sh'), folder, `export ETCDCTL_ENDPOINTS=${client}`)).toMatchObject({
        status: 0,
        messages: '',
      });
      expect(await read('config', '/app/Zoë')).toMatchObject({ bytes: BINARY, minutesLeft: undefined });
      expect(await read('config', '/app/empty')).toMatchObject({ text: '' });
      expect(await read('config', '/lease/590')).toMatchObject({ text: 'x', minutesLeft: 10 });
      expect(await read('config', '/lease/1190')).toMatchObject({ text: 'x', minutesLeft: 20 });
    },
  );

  it('the recipe for Consul keeps bytes and flags', async () => {
    const folder = temporaryFolder();
    const exported = [
      { key: 'app/logo', flags: 42, value: BINARY.toString('base64') },
      { key: 'app/folder/', flags: 0, value: '' },
    ];
    writeFileSync(join(folder, 'exported'), JSON.stringify(exported, null, '\t'));

    expect(run(blocksOf('Consul', 'sh'), folder, 'consul() { cat exported; }')).toMatchObject({
      status: 0,
      messages: '',
    });
    const logo = await read('config', 'app/logo');
    expect(logo?.bytes).toEqual(BINARY);
    expect(logo?.headers.get('circlet-meta-flags')).toBe('42');
    expect(await read('config', 'app/folder/')).toMatchObject({ text: '' });
  });

  it('the recipe for DynamoDB keeps both keys, every type and all digits, and leaves out expired items', async () => {
    const folder = temporaryFolder();
    const film = (title: string, rest: object) =>
      JSON.stringify({ Item: { year: { N: '2013' }, title: { S: title }, ...rest } });
    const allTypes = {
      id: { N: '12345678901234567890123456789012345678' },
      S: { M: { N: { S: '' }, seen: { BOOL: false }, none: { NULL: true }, empty: { M: {} } } },
      list: { L: [{ N: '0.00001' }, { L: [] }, { B: 'AP8=' }] },
      sets: { L: [{ SS: ['"Zoë"'] }, { NS: ['1', '-2.5'] }, { BS: ['AP8='] }] },
    };
    const expiring = (time: number) => ({ expires: { N: `${time}` } });
    mkdirSync(join(folder, 'data'));
    writeFileSync(
      join(folder, 'data/a.json.gz'),
      gzipSync(`${film('Rush', allTypes)}\n${film('Her', expiring(IN_TEN_MINUTES))}\n`),
    );
    writeFileSync(
      join(folder, 'data/b.json.gz'),
      gzipSync(`${film('Old', expiring(IN_TEN_MINUTES - 3_600))}\n${film('Kept', expiring(0))}\n`),
    );

    expect(run(blocksOf('DynamoDB', 'sh'), folder)).toMatchObject({
      status: 0,
      messages: expect.stringContaining('left out 1 value'),
    });
    expect(await read('films', '2013/Rush')).toMatchObject({
      text: String.raw`{"year":2013,"title":"Rush","id":12345678901234567890123456789012345678,"S":{"N":"","seen":false,"none":null,"empty":{}},"list":[0.00001,[],"AP8="],"sets":[["\"Zoë\""],[1,-2.5],["AP8="]]}`,
      minutesLeft: undefined,
    });
    expect(await read('films', '2013/Her')).toMatchObject({ minutesLeft: 10 });
    expect(await read('films', '2013/Kept')).toMatchObject({ minutesLeft: undefined });
    expect(await read('films', '2013/Old')).toBeUndefined();
  });

  it('the recipe for Workers KV keeps the bytes, expiry and metadata of a namespace', async () => {
    const folder = temporaryFolder();
    const listed = [
      { name: 'a b' },
      { name: 'logo', expiration: IN_TEN_MINUTES, metadata: { By: 'Zoë ☕' } },
    ];
    writeFileSync(join(folder, 'listed'), JSON.stringify(listed, null, 2));
    writeFileSync(join(folder, 'a b'), '');
    writeFileSync(join(folder, 'logo'), BINARY);
    const wrangler = 'wrangler() { if [ "$3" = list ]; then cat listed; else cat "$4"; fi; }';

    expect(run(blocksOf('Workers KV', 'sh'), folder, wrangler)).toMatchObject({
      status: 0,
      messages: '',
    });
    const logo = await read('pages', 'logo');
    expect(logo).toMatchObject({ bytes: BINARY, minutesLeft: 10 });
    expect(decodeURIComponent(logo?.headers.get('circlet-meta-metadata') ?? '')).toBe('{"By":"Zoë ☕"}');
    expect(await read('pages', 'a b')).toMatchObject({ text: '', minutesLeft: undefined });
  });

  it('the recipe for Workers KV reads text and both kinds of expiry in a bulk file', async () => {
    const folder = temporaryFolder();
    const bulk = [
      { key: 'text', value: 'Zoë\n', expiration_ttl: 590, expiration: IN_2025 },
      { key: 'expired', value: 'x', expiration: IN_2025 },
    ];
    writeFileSync(join(folder, 'kv.json'), JSON.stringify(bulk));

    expect(run(blocksOf('Workers KV', 'sh').slice(1), folder).status).toBe(0);
    expect(await read('pages', 'text')).toMatchObject({ text: 'Zoë\n', minutesLeft: 10 });
    expect(await read('pages', 'expired')).toBeUndefined();
  });
});
