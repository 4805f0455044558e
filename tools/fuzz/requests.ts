import { connect } from 'node:net';
import type { Prng } from '@circlet/shared/prng.ts';
import { mutate } from './mutate.ts';

interface Sample {
  readonly head: string;
  readonly body: string;
}

const put = { op: 'put', bucket: 'b', key: 'k', valueBase64: 'dg==', contentType: 'text/plain' };
const batch = JSON.stringify({ operations: [put, { op: 'get', bucket: 'b', key: 'k' }] });

/** Returns valid requests of each kind, as seeds for mutation. */
export function samples(context: string, cursor: string): readonly Sample[] {
  const json = 'Content-Type: application/json';
  return [
    {
      head: `PUT /v1/kv/b/k?w=2&returnvalue=1 HTTP/1.1\r\nCirclet-Context: ${context}\r\nIdempotency-Key: a\r\nCirclet-Meta-X: y\r\nCirclet-TTL: 60`,
      body: 'hello',
    },
    { head: 'PUT /v1/kv/b/k HTTP/1.1\r\nContent-Type: text/plain', body: 'sibling' },
    {
      head: 'GET /v1/kv/b/k?r=quorum&timeout=500 HTTP/1.1\r\nAccept: multipart/mixed;q=0.9, */*;q=0.1',
      body: '',
    },
    {
      head: `GET /v1/kv/b/k?explain=1 HTTP/1.1\r\nCirclet-Context: ${context}\r\nIf-None-Match: W/"a"`,
      body: '',
    },
    { head: `DELETE /v1/kv/b/k HTTP/1.1\r\nCirclet-Context: ${context}\r\nIf-Match: "x"`, body: '' },
    { head: 'GET /v1/kv/b?limit=10&values=1&prefix=a HTTP/1.1', body: '' },
    { head: `GET /v1/kv/b?limit=1&cursor=${cursor} HTTP/1.1`, body: '' },
    {
      head: 'PUT /v1/kv/b/parts HTTP/1.1\r\nContent-Type: multipart/mixed; boundary=x',
      body: '--x\r\nContent-Type: text/plain\r\n\r\none\r\n--x\r\n\r\ntwo\r\n--x--\r\n',
    },
    { head: 'GET /v1/kv/b/parts HTTP/1.1\r\nAccept: multipart/mixed', body: '' },
    { head: `POST /v1/batch HTTP/1.1\r\n${json}`, body: batch },
    {
      head: `PUT /v1/buckets/c HTTP/1.1\r\n${json}`,
      body: '{"r": 2, "w": 2, "reconcile": "lww", "ttlSeconds": 60}',
    },
    {
      head: 'GET /v1/cluster/locate/b/k HTTP/1.1\r\ntraceparent: 00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01',
      body: '',
    },
  ];
}

const bytes = (text: string) => new TextEncoder().encode(text);

/**
 * Returns a mutated sample. Three in four keep a correct Content-Length; the fourth is mutated after it has
 * been framed.
 */
export function badRequest(seeds: readonly Sample[], prng: Prng): Uint8Array {
  const pick = () => seeds[prng.u32() % seeds.length] as Sample;
  const { head, body } = pick();
  const other = pick();
  const mutatesFraming = prng.u32() % 4 === 0;
  const change = (text: string, donor: string) =>
    mutatesFraming ? bytes(text) : mutate(bytes(text), bytes(donor), prng);
  const sentBody = prng.u32() % 2 === 0 ? change(body, other.body) : bytes(body);
  const sentHead = prng.u32() % 2 === 0 ? change(head, other.head) : bytes(head);
  const rest = bytes(
    `\r\nHost: localhost\r\nConnection: close\r\nContent-Length: ${sentBody.length}\r\n\r\n`,
  );
  const all = Buffer.concat([sentHead, rest, sentBody]);
  return mutatesFraming ? mutate(all, bytes(other.head), prng) : all;
}

const TIMEOUT_MS = 250;

/** Sends raw bytes, and returns whatever arrives before the connection closes. */
export function send(port: number, request: Uint8Array): Promise<string> {
  return new Promise((resolve) => {
    const chunks: Buffer[] = [];
    const socket = connect({ port, host: '127.0.0.1' });
    // Do not half-close, because the server would drop its response. Time out instead: the server waits for
    // the rest of a truncated request.
    socket.setTimeout(TIMEOUT_MS, () => socket.destroy());
    socket.on('data', (chunk: Buffer) => chunks.push(chunk));
    // A connection reset is an acceptable outcome.
    socket.on('error', () => undefined);
    socket.on('close', () => resolve(Buffer.concat(chunks).toString('latin1')));
    socket.write(request);
  });
}
