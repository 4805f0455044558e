/** Whether the text has the form of a cursor. It may still be outdated, or belong to another watch. */
export function isCursor(text: string): boolean {
  return /^[\w-]{22,6000}$/.test(text);
}
