import type { Session } from '../shell/session.ts';

/** Returns why the token is offered no editor in this bucket, or undefined if it is. */
export function whyNoEditor({ may }: Session, bucket: string): string | undefined {
  if (!may('write', bucket)) return 'This token may not write to this bucket.';
  if (!may('read', bucket))
    return 'This token may not read this bucket, which the console must do to open or create a key.';
  return undefined;
}
