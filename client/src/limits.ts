/** The server's limits that the client and the CLI apply before they send anything. A test compares them with the server's. */

export const BUCKET_BYTES_MAX = 128;
export const KEY_BYTES_MAX = 1024;
export const META_BYTES_MAX = 4 * 1024;
export const CONTENT_TYPE_BYTES_MAX = 256;
export const TTL_SECONDS_MAX = 10 * 366 * 86_400;

export const BATCH_OPERATIONS_MAX = 256;
export const BATCH_BYTES_MAX = 4 * 1024 * 1024;

export const TIMEOUT_MS_MIN = 10;
export const TIMEOUT_MS_MAX = 60_000;
export const TIMEOUT_MS_DEFAULT = 5_000;
