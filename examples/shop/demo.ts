import { connect } from 'circlet/client';
import { startCluster } from 'circlet/testing';
import { createShop } from './app.ts';
import { logIn, statusOf } from './browser.ts';

/** `npm run example:shop`: customers shop while a replica goes down and comes back. */
const say = (what: string, result: unknown) =>
  process.stdout.write(`${what.padEnd(64)}${JSON.stringify(result)}\n`);

await using cluster = await startCluster();
const [first, second] = cluster.replicas;
// Two instances of the shop, as behind a load balancer.
const phone = await logIn(await createShop(connect({ url: cluster.url })), 'alice');
const laptop = await logIn(await createShop(connect({ url: cluster.url })), 'alice');

say('Alice adds a kettle on her phone.', await phone('POST', '/cart/kettle'));

await cluster.stopReplica(first);
say(`${first} goes down. Her laptop shows the cart.`, await laptop('GET', '/cart'));

await Promise.all([phone('DELETE', '/cart/kettle'), laptop('POST', '/cart/tea')]);
say('At once, the phone removes the kettle and the laptop adds tea.', await phone('GET', '/cart'));

say('She checks out.', await phone('POST', '/checkout'));

await cluster.startReplica(first);
await cluster.stopReplica(second);
say(`${first} is back and ${second} goes down. Her cart is empty.`, await laptop('GET', '/cart'));
say('Her purchase is there.', await laptop('GET', '/purchases'));

const rivals = [phone, await logIn(await createShop(connect({ url: cluster.url })), 'bob')];
const race = async (method: string, path: string) =>
  (await Promise.all(rivals.map((browser) => statusOf(browser(method, path))))).toSorted((a, b) => a - b);

say('Alice and Bob claim the same user name. One of them gets it.', await race('PUT', '/user-names/teafan'));
await race('POST', '/cart/kettle');
say('Both check out the last kettle. One of them gets it.', await race('POST', '/checkout'));
say('The stock is exact.', await laptop('GET', '/stock'));
