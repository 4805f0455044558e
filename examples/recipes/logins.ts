import type { Circlet } from 'circlet/client';

/** Gives the user this login and frees their previous one. Returns false if another user has it. */
export function assignLogin(circlet: Circlet, id: string, login: string): Promise<boolean> {
  const users = circlet.atomic<{ login?: string }>('users');
  const logins = circlet.atomic<string>('logins');
  return circlet.transact(async (tx) => {
    const owner = await tx.get(logins, login);
    if (owner !== undefined) return owner === id;
    const user = await tx.get(users, id);
    if (user?.login && (await tx.get(logins, user.login)) === id) tx.delete(logins, user.login);
    tx.set(logins, login, id).set(users, id, { ...user, login });
    return true;
  });
}
