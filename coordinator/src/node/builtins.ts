/**
 * The Node APIs that the layers below server/ use. Their Web counterparts are asynchronous or missing, which the request path cannot
 * afford. Deno and Bun provide all of them.
 */
export { AsyncLocalStorage } from 'node:async_hooks';
export { isUtf8 } from 'node:buffer';
export { hash, randomBytes } from 'node:crypto';
export { createReadStream, existsSync, readFileSync } from 'node:fs';
export { setTimeout as sleep } from 'node:timers/promises';
export { gunzipSync } from 'node:zlib';
