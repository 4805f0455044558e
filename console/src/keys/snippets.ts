import manifest from '../../package.json' with { type: 'json' };
import type { KeySpace } from './address.ts';

export interface Target extends KeySpace {
  readonly url: string;
  readonly needsToken: boolean;
}

/** All that it takes to run a program in an empty folder. `install` and `run` are shell commands. */
export interface Snippet {
  readonly install?: string;
  readonly file?: { readonly name: string; readonly code: string };
  readonly run: string;
}

/** No client is on a registry, where its name could be a stranger's, so each comes from a clone of the repository. */
export const CLONE = '/path/to/circlet';
const PACKAGE = `${CLONE}/circlet-${manifest.version}.tgz`;
const PACK = `(cd ${CLONE} && npm ci && npm pack --ignore-scripts=false)`;

/** JavaScript, Python and Go all accept a JSON string. Go refuses a raw byte order mark. */
const literal = (text: string): string => JSON.stringify(text).replaceAll('\uFEFF', '\\ufeff');
const shellWord = (text: string): string =>
  /^[\w./:-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;

/** Programs that write the key `hello` and print its value. Each takes its token from CIRCLET_TOKEN. */
export const SNIPPETS = {
  JavaScript: ({ url, needsToken, bucket, atomic }: Target): Snippet => ({
    install: `${PACK}\nnpm init -y && npm install ${PACKAGE}`,
    file: {
      name: 'hello.mjs',
      code: `import { connect } from "circlet";

const client = connect({ url: ${literal(url)}${needsToken ? ', token: process.env.CIRCLET_TOKEN' : ''} });
const keys = client.${atomic ? 'atomic' : 'bucket'}(${literal(bucket)});
await keys.set("hello", "world");
console.log(await keys.get("hello"));`,
    },
    run: 'node hello.mjs',
  }),

  Python: ({ url, bucket, atomic }: Target): Snippet => ({
    install: `python3 -m venv .venv && .venv/bin/pip install ${CLONE}/clients/python`,
    file: {
      name: 'hello.py',
      code: `from circlet import Circlet

with Circlet(${literal(url)}) as client:
    keys = client.${atomic ? 'atomic' : 'bucket'}(${literal(bucket)})
    keys.set("hello", "world")
    print(keys.get("hello"))`,
    },
    run: '.venv/bin/python hello.py',
  }),

  Go: ({ url, bucket, atomic }: Target): Snippet => ({
    install: `go mod init hello\ngo mod edit -require=circlet@v0.0.0 -replace=circlet=${CLONE}/clients/go`,
    file: {
      name: 'main.go',
      code: `package main

import (
	"context"
	"fmt"
	"log"

	"circlet"
)

func main() {
	client, err := circlet.New(circlet.Config{URLs: []string{${literal(url)}}})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	ctx := context.Background()
	keys := circlet.${atomic ? 'NewAtomic' : 'NewBucket'}[string](client, ${literal(bucket)}${atomic ? '' : ', nil'})
	if err := keys.Set(ctx, "hello", "world"); err != nil {
		log.Fatal(err)
	}
	value, err := keys.Get(ctx, "hello")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(value)
}`,
    },
    run: 'go run .',
  }),

  'Command line': ({ url, bucket, atomic }: Target): Snippet => {
    const name = `${bucket.startsWith('-') ? '-- ' : ''}${shellWord(bucket)} hello`;
    return {
      install: `${PACK}\nnpm install --global ${PACKAGE}`,
      run: `export CIRCLET_URL=${shellWord(url)}
circlet put ${atomic ? '--atomic' : '--replace'} ${name} '"world"'
circlet get ${atomic ? '--atomic ' : ''}${name}`,
    };
  },

  curl: ({ url, needsToken, bucket, atomic }: Target): Snippet => {
    const curl = needsToken ? 'curl -H "Authorization: Bearer $CIRCLET_TOKEN"' : 'curl';
    const key = `${url}/v1/${atomic ? 'atomic' : 'kv'}/${encodeURIComponent(bucket)}/hello`;
    return {
      run: `${curl} -X PUT ${shellWord(atomic ? key : `${key}?replace=1`)} -H 'Content-Type: application/json' -d '"world"'
${curl} ${shellWord(key)}`,
    };
  },
} as const;

export type Language = keyof typeof SNIPPETS;
