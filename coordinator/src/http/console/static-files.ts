import { accepts } from 'hono/accepts';
import { gunzipSync, hash } from '../../node/builtins.ts';
import type { HonoContext } from '../hono-env.ts';
import type { Reply } from '../reply.ts';

/** The gzipped content of each file in base64, by its path. */
export type PackedFiles = Readonly<Record<string, string>>;

interface StaticFile {
  readonly gzipped: Uint8Array;
  readonly plain: Uint8Array;
  readonly etag: string;
}

const CONTENT_TYPES: Readonly<Record<string, string>> = {
  html: 'text/html; charset=utf-8',
  js: 'text/javascript; charset=utf-8',
  css: 'text/css; charset=utf-8',
  svg: 'image/svg+xml',
};

/** Serves a few files from memory, compressed in advance. */
export class StaticFiles {
  private readonly files = new Map<string, StaticFile>();

  constructor(packed: PackedFiles) {
    for (const [name, base64] of Object.entries(packed)) {
      const gzipped = Buffer.from(base64, 'base64');
      const plain = gunzipSync(gzipped);
      // The tag is weak because both encodings share it.
      this.files.set(name, { gzipped, plain, etag: `W/"${hash('sha256', plain, 'hex').slice(0, 32)}"` });
    }
  }

  /** Returns undefined if there is no such file. */
  reply(name: string, c: HonoContext): Reply | undefined {
    const file = this.files.get(name);
    if (file === undefined) return undefined;
    const caching = {
      // The name of an asset holds a hash of its content.
      'Cache-Control': name.startsWith('assets/') ? 'public, max-age=31536000, immutable' : 'no-cache',
      ETag: file.etag,
      Vary: 'Accept-Encoding',
    };
    if (c.req.header('if-none-match')?.includes(file.etag))
      return { status: 304, headers: caching, body: null };
    const type = CONTENT_TYPES[name.slice(name.lastIndexOf('.') + 1)] ?? 'application/octet-stream';
    const headers = { ...caching, 'Content-Type': type };
    return accepts(c, { header: 'Accept-Encoding', supports: ['gzip'], default: '' }) === 'gzip'
      ? { status: 200, headers: { ...headers, 'Content-Encoding': 'gzip' }, body: file.gzipped }
      : { status: 200, headers, body: file.plain };
  }
}
