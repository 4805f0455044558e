import { escapedByte } from './percent.ts';
import { invalidParameter } from '../../service/problems.ts';

/** Parameters that are off unless they are `1`. */
const SWITCHES = new Set([
  'atomic',
  'explain',
  'form',
  'load',
  'replace',
  'returnvalue',
  'reverse',
  'single',
  'values',
]);

/**
 * Parameters for which `name=` means the default, because httpx writes `None` that way. Guards are not among them:
 * without its `key` a watch covers the bucket, and without `returnvalue` a delete loses the value.
 */
const MAY_BE_EMPTY = new Set(
  'atomic cursor explain limit load pr pw r replace reverse sloppy timeout values w wait'.split(' '),
);

/**
 * Parses a query string into the spellings that the schemas know, rejecting repeated names and bad escapes.
 * `URLSearchParams` would silently pick one of two values and replace a bad escape with U+FFFD.
 */
export function parseQuery(query: string): Record<string, string> {
  const parameters: Record<string, string> = Object.create(null);
  const names = new Set<string>();
  for (const pair of withSpaces(query).split('&')) {
    if (pair === '') continue;
    const equals = pair.indexOf('=');
    const name = decode(equals < 0 ? pair : pair.slice(0, equals));
    if (names.has(name)) throw invalidParameter('repeated', 'A query parameter appears more than once.');
    names.add(name);
    if (FORM.test(pair)) continue;
    // A bare name, as in `?reverse`, does not ask for the default, so its schema gets to refuse it.
    const value = equals < 0 ? '' : canonical(name, decode(pair.slice(equals + 1)));
    if (value !== undefined) parameters[name] = value;
  }
  return parameters;
}

/** An empty `form` counts, because a generated Go client sends the zero value in place of a default. */
const FORM = /(?:^|&)form(?:=(?:1|[Tt]rue|TRUE)?)?(?:&|$)/;

/** A form encoder writes a space as `+`, and a person at a shell means a plus. Either guess would list the wrong keys. */
function withSpaces(query: string): string {
  if (!query.includes('+')) return query;
  if (FORM.test(query)) return query.replaceAll('+', ' ');
  throw invalidParameter(
    'plus',
    'A "+" in the query could be a space or a plus. Write a space as %20 and a plus as %2B, or add form=1 if each "+" is a space.',
  );
}

/** Returns undefined for a value that means the same as leaving the parameter out. */
function canonical(name: string, value: string): string | undefined {
  if (value === '' && MAY_BE_EMPTY.has(name)) return undefined;
  const isOn = booleanOf(value);
  if (isOn === undefined) return value;
  if (name === 'sloppy') return `${isOn}`;
  if (!SWITCHES.has(name)) return value;
  return isOn ? '1' : undefined;
}

/** Reads a boolean as languages print it, such as Python's `True`. Returns undefined for any other text. */
export function booleanOf(text: string): boolean | undefined {
  if (/^(?:1|[Tt]rue|TRUE)$/.test(text)) return true;
  return /^(?:0|[Ff]alse|FALSE)$/.test(text) ? false : undefined;
}

/** Percent-decodes to one character per byte. A caller that expects UTF-8 decodes these bytes itself. */
function decode(text: string): string {
  if (!text.includes('%')) return text;
  let decoded = '';
  for (let i = 0; i < text.length; i++) {
    if (text[i] !== '%') {
      decoded += text[i];
      continue;
    }
    const byte = escapedByte(text, i);
    if (byte < 0)
      throw invalidParameter('bad_escape', 'A "%" in the query must be followed by two hexadecimal digits.');
    decoded += String.fromCharCode(byte);
    i += 2;
  }
  return decoded;
}
