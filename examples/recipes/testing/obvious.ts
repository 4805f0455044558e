import type { Circlet } from 'circlet/client';
import type { Items } from '../orders.ts';

// The code that comes to mind first. It is right without a fault, and shows that the crash tests can fail.

export async function obviousAssign(circlet: Circlet, id: string, login: string): Promise<boolean> {
  const [users, claims] = [circlet.atomic<{ login?: string }>('users'), circlet.atomic<string>('logins')];
  if (!(await claims.create(login, id))) return (await claims.get(login)) === id;
  const user = await users.get(id);
  await users.set(id, { ...user, login });
  if (user?.login !== undefined) await claims.delete(user.login);
  return true;
}

export async function obviousPlace(circlet: Circlet, id: string, items: Items): Promise<boolean> {
  const [stock, orders] = [circlet.atomic('stock'), circlet.atomic('orders')];
  if (await orders.has(id)) return true;
  const taken: [string, number][] = [];
  try {
    for (const [item, count] of Object.entries(items)) {
      await stock.increment(item, -count, { min: 0 });
      taken.push([item, count]);
    }
  } catch (error) {
    for (const [item, count] of taken) await stock.increment(item, count);
    if ((error as { code?: string }).code === 'out_of_range') return false;
    throw error;
  }
  await orders.set(id, items);
  return true;
}
