export type * from './atomic/types.ts';
export type {
  Bucket,
  BucketOptions,
  KeysOptions,
  Merge,
  TouchOptions,
  WriteOptions,
} from './bucket-types.ts';
export { UNCHANGED } from './change.ts';
export type { StandardSchema } from './codec.ts';
export { type Circlet, connect, type ConnectOptions } from './connect.ts';
export type { DeleteAllOptions } from './delete-all.ts';
export {
  BatchError,
  CircletError,
  ConflictError,
  type ErrorCode,
  type Outcome,
  type Problem,
  type SchemaIssue,
  ValueError,
} from './errors.ts';
export type { RawClient } from './raw.ts';
export { TransactionError } from './transaction/error.ts';
export type * from './transaction/types.ts';
export type { RetryOptions } from './transport/retry.ts';
export {
  type Fetch,
  type StreamRequest,
  type Transport,
  TransportError,
  type TransportRequest,
  type TransportResponse,
  type TransportStream,
} from './transport/transport.ts';
export type * from './types.ts';
export type * from './watch/types.ts';
