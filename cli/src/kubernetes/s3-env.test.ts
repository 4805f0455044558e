import { expect, it } from 'vitest';
import { problemOfS3Env } from './s3-env.ts';

const LOCATION = 'CIRCLET_BACKUP_URL=s3://backups/shop';

it.each([
  ['CIRCLET_BACKUP_URL="s3://backups/shop"', 'line 1, the nodes would take the quotes'],
  [`${LOCATION}  # nightly`, 'the comment'],
  [`${LOCATION} `, 'the space'],
  [`${LOCATION}\nAWS_SECRET_ACCESS_KEY='hidden'`, 'line 2'],
  [`${LOCATION}\n${LOCATION}`, 'a second time'],
  [`export ${LOCATION}`, 'not NAME=VALUE'],
  ['AWS_REGION=eu-west-1', 'is missing'],
  ['CIRCLET_BACKUP_URL=backups/shop', 'must begin with s3://'],
  ['CIRCLET_BACKUP_URL=s3://me:hidden@backups', 'without credentials'],
  [`${LOCATION}\nAWS_REGION=eu west`, 'AWS_REGION must be'],
  [`${LOCATION}\nAWS_ENDPOINT_URL=localhost:9000`, 'AWS_ENDPOINT_URL must be'],
  [`${LOCATION}\nAWS_SECRET_ACCESS_KEY=hidden`, 'AWS_ACCESS_KEY_ID is not'],
])('the s3.env %j is refused', async (text, reason) => {
  const problem = await problemOfS3Env(text);
  expect(problem).toContain(reason);
  expect(problem).not.toContain('hidden');
});

it.each([
  `# The pod has an identity.\r\n${LOCATION}\r\n\r\nAWS_CA_BUNDLE=/ca/backup/ca.crt\r\n`,
  `${LOCATION}\nAWS_ACCESS_KEY_ID=a\nAWS_SECRET_ACCESS_KEY=b#c"=`,
])('the s3.env %j is accepted', async (text) => {
  expect(await problemOfS3Env(text)).toBeUndefined();
});
