import { serve } from '@hono/node-server';
import { connect } from 'circlet/client';
import { createShop } from './app.ts';

const { CIRCLET_URL = 'http://127.0.0.1:8080', CIRCLET_TOKEN, PORT = '3000' } = process.env;

const shop = await createShop(connect({ url: CIRCLET_URL.split(','), token: CIRCLET_TOKEN }));
serve({ fetch: shop.fetch, hostname: '127.0.0.1', port: Number(PORT) }, ({ port }) => {
  process.stdout.write(`The shop is open at http://127.0.0.1:${port}\n`);
});
