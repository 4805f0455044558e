import type { SessionData } from 'express-session';
import { roundingMsOf } from './options.ts';

export type StoredSession = SessionData & {
  /** The id, if the session is stored under a hashed name. */
  readonly 'circlet:id'?: string;
  readonly __fastifySessionMetadata?: { readonly generation: string };
};

const asJson = <T>(value: T): T => JSON.parse(JSON.stringify(value)) as T;

export function storedOf(id: string, name: string, data: SessionData): StoredSession {
  return { ...asJson(data), ...(name !== id && { 'circlet:id': id }) };
}

/** Returns the session unless its cookie has expired. A touch renews only the key, so `expires` follows the key's expiry. */
export function liveSessionOf(
  { 'circlet:id': _id, ...data }: StoredSession,
  expiresAt: string | undefined,
): SessionData | undefined {
  const { cookie } = data;
  if (!cookie?.expires) return data;
  if (typeof cookie.originalMaxAge === 'number' && expiresAt !== undefined) {
    const renewed = new Date(Date.parse(expiresAt) - roundingMsOf(cookie.originalMaxAge));
    if (renewed > new Date(cookie.expires)) cookie.expires = asJson(renewed);
  }
  return new Date(cookie.expires).getTime() <= Date.now() ? undefined : data;
}

/** Undefined for a cookie that lasts until the browser closes. */
export function leftMsOf({ cookie }: SessionData): number | undefined {
  if (cookie?.expires) return new Date(cookie.expires).getTime() - Date.now();
  return typeof cookie?.originalMaxAge === 'number' ? cookie.originalMaxAge : undefined;
}

/** The part of a cookie that a renewal leaves alone. `originalMaxAge` is rounded, because a renewal can take a millisecond off it. */
export function settingsOf({ cookie }: SessionData): string {
  const { expires, originalMaxAge, ...attributes } = asJson<Partial<SessionData['cookie']>>(cookie ?? {});
  return JSON.stringify([attributes, originalMaxAge ? Math.round(originalMaxAge / 10) : expires]);
}
