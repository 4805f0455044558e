import type { KeySpace } from './address.ts';

export interface Target extends KeySpace {
  readonly url: string;
  readonly needsToken: boolean;
}

/** JavaScript, Python and Go all accept a JSON string. */
const literal = (text: string): string => JSON.stringify(text);
const shellWord = (text: string): string =>
  /^[\w./:-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;

/** Programs that write the key `hello` and print its value. Each takes its token from CIRCLET_TOKEN. */
export const SNIPPETS = {
  JavaScript: ({ url, needsToken, bucket, atomic }: Target): string => `import { connect } from "circlet";

const client = connect({ url: ${literal(url)}${needsToken ? ', token: process.env.CIRCLET_TOKEN' : ''} });
const keys = client.${atomic ? 'atomic' : 'bucket'}(${literal(bucket)});
await keys.set("hello", "world");
console.log(await keys.get("hello"));`,

  Python: ({ url, bucket, atomic }: Target): string => `from circlet import Circlet

with Circlet(${literal(url)}) as client:
    keys = client.${atomic ? 'atomic' : 'bucket'}(${literal(bucket)})
    keys.set("hello", "world")
    print(keys.get("hello"))`,

  Go: ({
    url,
    bucket,
    atomic,
  }: Target): string => `client, err := circlet.New(circlet.Config{URLs: []string{${literal(url)}}})
if err != nil {
	log.Fatal(err)
}
defer client.Close()
keys := circlet.${atomic ? 'NewAtomic' : 'NewBucket'}[string](client, ${literal(bucket)}${atomic ? '' : ', nil'})
if err := keys.Set(ctx, "hello", "world"); err != nil {
	log.Fatal(err)
}
fmt.Println(keys.Get(ctx, "hello"))`,

  'Command line': ({ url, bucket, atomic }: Target): string => {
    const name = `${bucket.startsWith('-') ? '-- ' : ''}${shellWord(bucket)} hello`;
    return `export CIRCLET_URL=${shellWord(url)}
circlet put ${atomic ? '--atomic' : '--replace'} ${name} '"world"'
circlet get ${atomic ? '--atomic ' : ''}${name}`;
  },

  curl: ({ url, needsToken, bucket, atomic }: Target): string => {
    const curl = needsToken ? 'curl -H "Authorization: Bearer $CIRCLET_TOKEN"' : 'curl';
    const key = `${url}/v1/${atomic ? 'atomic' : 'kv'}/${encodeURIComponent(bucket)}/hello`;
    return `${curl} -X PUT ${shellWord(atomic ? key : `${key}?replace=1`)} -H 'Content-Type: application/json' -d '"world"'
${curl} ${shellWord(key)}`;
  },
} as const;

export type Language = keyof typeof SNIPPETS;
