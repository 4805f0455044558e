import * as z from 'zod';
import type { Command } from './testing-messages.ts';

const EXAMPLE = 'a command is one line of JSON, such as {"kind":"start"}';

const strings = (error: string) => z.array(z.string(error), error).nullish();
const count = ({ input }: { input?: unknown }) =>
  `replicaCount must be a whole number from 3 to 16, not ${JSON.stringify(input)}`;

const COMMAND = z.discriminatedUnion(
  'kind',
  [
    z.strictObject({
      kind: z.literal('start'),
      replicaCount: z.int({ error: count }).min(3).max(16).nullish(),
      reconcilers: z.string('reconcilers must be the path of a directory').nullish(),
      corsOrigins: strings('corsOrigins must be an array of origins'),
      allowedHosts: strings('allowedHosts must be an array of host names'),
    }),
    z.strictObject({
      kind: z.enum(['stopReplica', 'startReplica']),
      name: z.string('name must be the name of a replica, such as "storage-0"'),
    }),
  ],
  `${EXAMPLE}, whose kind is start, stopReplica or startReplica`,
);

/** Reads a line of the input of `circlet test-cluster`. */
export function parseCommand(line: string): Command {
  let json: unknown;
  try {
    json = JSON.parse(line);
  } catch (error) {
    throw new Error(EXAMPLE, { cause: error });
  }
  const { data, error } = COMMAND.safeParse(json);
  if (data !== undefined) return data;
  const [issue] = error.issues;
  throw new Error(
    issue?.code === 'unrecognized_keys' ? `this command has no field "${issue.keys[0]}"` : issue?.message,
  );
}
