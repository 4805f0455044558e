import type { Hono } from 'hono';

/** Sends a request with the session cookie, and returns the JSON of the response. Throws if the status is not a success. */
export type Browser = (method: string, path: string) => Promise<unknown>;

/** Logs a customer in on one device, for the demo and the tests. */
export async function logIn(shop: Hono, customer: string): Promise<Browser> {
  const login = await shop.request(`/login/${customer}`, { method: 'POST' });
  if (!login.ok) throw new Error(`login: ${login.status} ${await login.text()}`);
  const [Cookie = ''] = (login.headers.get('Set-Cookie') ?? '').split(';');
  return async (method, path) => {
    const response = await shop.request(path, { method, headers: { Cookie } });
    if (!response.ok) throw new Error(`${method} ${path}: ${response.status} ${await response.text()}`);
    return response.status === 204 ? undefined : response.json();
  };
}
