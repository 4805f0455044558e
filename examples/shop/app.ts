import { type Circlet, CircletError, TransactionError } from 'circlet/client';
import { Hono } from 'hono';
import { deleteCookie, getCookie, setCookie } from 'hono/cookie';
import { createMiddleware } from 'hono/factory';
import { add, type Cart, type Line, linesOf, merge, remove } from './cart.ts';

const FIRST_STOCK = { tea: 100, cup: 20, kettle: 1 };
const PRODUCTS = Object.keys(FIRST_STOCK);
const SESSION_SECONDS = 60 * 60;
const CART_SECONDS = 30 * 24 * 60 * 60;
const NAME = /^[a-z0-9]{1,32}$/;
const NAME_RULE = 'A name is 1 to 32 lower-case letters and digits.';
const SESSION_ID = /^[0-9a-f-]{36}$/;

export async function createShop(circlet: Circlet): Promise<Hono> {
  // A session is read and written whole, so the last write may win.
  await circlet.raw.setBucket('sessions', { reconcile: 'lww' });
  const sessions = circlet.bucket<{ customer: string }>('sessions', { ttlSeconds: SESSION_SECONDS });
  // Two devices may change a cart at once, and neither change may be lost.
  const carts = circlet.bucket<Cart>('carts', { merge, ttlSeconds: CART_SECONDS });
  // No merge could repair a name that was given out twice or an item that was sold twice, so these keys are atomic.
  const userNames = circlet.atomic<string>('user-names');
  const sales = circlet.atomic<string>('sales');
  const stock = circlet.atomic<number>('stock');
  for (const [product, count] of Object.entries(FIRST_STOCK)) await stock.create(product, count);

  /** Records the sale and takes its item from stock, or returns false if there is none. A repeat finds the sale. */
  async function sell(customer: string, [id, product]: Line): Promise<boolean> {
    const sale = `${customer}/${id}`;
    try {
      await circlet
        .transaction()
        .create(sales, sale, product)
        .increment(stock, product, -1, { min: 0 })
        .commit();
      return true;
    } catch (error) {
      const refusal = error instanceof TransactionError && error.code;
      if (refusal !== 'out_of_range' && refusal !== 'precondition_failed') throw error;
      return refusal === 'precondition_failed';
    }
  }

  const signedIn = createMiddleware<{ Variables: { sessionId: string; customer: string } }>(
    async (c, next) => {
      const id = getCookie(c, 'session') ?? '';
      const session = SESSION_ID.test(id) ? await sessions.get(id) : undefined;
      if (session === undefined) return c.json({ error: 'Log in first.' }, 401);
      c.set('sessionId', id);
      c.set('customer', session.customer);
      return next();
    },
  );

  const app = new Hono();

  // A real shop would check a password here.
  app.post('/login/:customer', async (c) => {
    const customer = c.req.param('customer');
    if (!NAME.test(customer)) return c.json({ error: NAME_RULE }, 400);
    const id = crypto.randomUUID();
    await sessions.set(id, { customer });
    setCookie(c, 'session', id, { httpOnly: true, sameSite: 'Lax', maxAge: SESSION_SECONDS });
    return c.json({ customer });
  });

  app.post('/logout', signedIn, async (c) => {
    await sessions.delete(c.var.sessionId);
    deleteCookie(c, 'session');
    return c.body(null, 204);
  });

  app.put('/user-names/:name', signedIn, async (c) => {
    const { customer } = c.var;
    const name = c.req.param('name');
    if (!NAME.test(name)) return c.json({ error: NAME_RULE }, 400);
    const isOwn =
      (await userNames.create(name, customer)) !== undefined || (await userNames.get(name)) === customer;
    return isOwn ? c.json({ name }) : c.json({ error: 'That user name is taken.' }, 409);
  });

  app.get('/stock', async (c) => {
    const counts = PRODUCTS.map(async (product) => [product, (await stock.get(product)) ?? 0]);
    return c.json(Object.fromEntries(await Promise.all(counts)));
  });

  app.get('/cart', signedIn, async (c) => c.json(productsIn(await carts.get(c.var.customer))));

  app.post('/cart/:product', signedIn, async (c) => {
    const product = c.req.param('product');
    if (!PRODUCTS.includes(product)) return c.json({ error: `We sell only ${PRODUCTS.join(', ')}.` }, 404);
    return c.json(productsIn(await carts.update(c.var.customer, (cart) => add(cart, product))));
  });

  app.delete('/cart/:product', signedIn, async (c) => {
    const linesIn = (cart?: Cart) =>
      linesOf(cart).filter(([, product]) => product === c.req.param('product'));
    return c.json(productsIn(await carts.update(c.var.customer, (cart) => remove(cart, linesIn(cart)))));
  });

  // Every step can be repeated safely, so a double click or a retry sells no line twice.
  app.post('/checkout', signedIn, async (c) => {
    const { customer } = c.var;
    const lines = linesOf(await carts.get(customer));
    const isSold = await Promise.all(lines.map((line) => sell(customer, line)));
    const sold = lines.filter((_, i) => isSold[i]);
    await carts.update(customer, (current) => remove(current, sold));
    const [bought, soldOut] = [sold, lines.filter((_, i) => !isSold[i])].map(productsOf);
    return sold.length === lines.length
      ? c.json(bought)
      : c.json({ error: 'Sold out.', soldOut, bought }, 409);
  });

  app.get('/purchases', signedIn, async (c) => {
    const keys: string[] = [];
    for await (const key of sales.keys({ prefix: `${c.var.customer}/` })) keys.push(key);
    return c.json([...(await sales.getMany(keys)).values()].toSorted());
  });

  // The client has already retried by the time that an error arrives here.
  app.onError((error, c) => {
    if (error instanceof CircletError && error.retryable)
      return c.json({ error: 'The shop is unavailable. Try again shortly.', traceId: error.traceId }, 503);
    process.stderr.write(`${error.stack}\n`);
    return c.json({ error: 'Something went wrong.' }, 500);
  });

  return app;
}

function productsIn(cart: Cart | undefined): string[] {
  return productsOf(linesOf(cart));
}

function productsOf(lines: readonly Line[]): string[] {
  return lines.map(([, product]) => product).toSorted();
}
