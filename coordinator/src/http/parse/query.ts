import { escapedByte } from './percent.ts';
import { invalidParameter } from '../../service/problems.ts';

/**
 * Parses a query string, rejecting repeated names and bad escapes. `URLSearchParams` would silently pick one
 * of two values and replace a bad escape with U+FFFD.
 */
export function parseQuery(query: string): Record<string, string> {
  const parameters: Record<string, string> = Object.create(null);
  for (const pair of query.split('&')) {
    if (pair === '') continue;
    const equals = pair.indexOf('=');
    const name = decode(equals < 0 ? pair : pair.slice(0, equals));
    if (name in parameters) throw invalidParameter('repeated', 'A query parameter appears more than once.');
    parameters[name] = decode(equals < 0 ? '' : pair.slice(equals + 1));
  }
  return parameters;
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
