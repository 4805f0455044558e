import type { Hono } from 'hono';

/** Sends a request with the session cookie, and returns the JSON of the response. Throws if the status is not a success. */
export type Browser = (method: string, path: string) => Promise<unknown>;

/** A response whose status is not a success. */
export class Refusal extends Error {
  readonly status: number;

  constructor(request: string, status: number, body: string) {
    super(`${request}: ${status} ${body}`);
    this.status = status;
  }
}

/** Returns 200 if the request succeeds, and the status of its refusal otherwise. */
export async function statusOf(request: Promise<unknown>): Promise<number> {
  try {
    await request;
    return 200;
  } catch (error) {
    if (error instanceof Refusal) return error.status;
    throw error;
  }
}

/** Logs a customer in on one device, for the demo and the tests. */
export async function logIn(shop: Hono, customer: string): Promise<Browser> {
  const login = await shop.request(`/login/${customer}`, { method: 'POST' });
  if (!login.ok) throw new Refusal('login', login.status, await login.text());
  const [Cookie = ''] = (login.headers.get('Set-Cookie') ?? '').split(';');
  return async (method, path) => {
    const response = await shop.request(path, { method, headers: { Cookie } });
    if (!response.ok) throw new Refusal(`${method} ${path}`, response.status, await response.text());
    return response.status === 204 ? undefined : response.json();
  };
}
