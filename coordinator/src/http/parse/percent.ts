/** Returns the value of a hexadecimal digit given as a char code, or -1. */
function hexDigit(code: number): number {
  if (code >= 0x30 && code <= 0x39) return code - 0x30;
  const letter = code | 0x20;
  return letter >= 0x61 && letter <= 0x66 ? letter - 0x57 : -1;
}

/** Returns the byte that the `%XY` at `at` encodes, or -1 if it is not a valid escape. */
export function escapedByte(text: string, at: number, end = text.length): number {
  if (at + 2 >= end) return -1;
  const high = hexDigit(text.charCodeAt(at + 1));
  const low = hexDigit(text.charCodeAt(at + 2));
  return high < 0 || low < 0 ? -1 : high * 16 + low;
}
