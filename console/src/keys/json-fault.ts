import { JsonFault, scanJson } from '@circlet/shared/api/json-text.ts';

export { JsonFault };

/** Throws a `JsonFault` with the editor's advice, unless the text is JSON. */
export function checkJson(text: string): void {
  try {
    scanJson(text);
  } catch (error) {
    if (!(error instanceof JsonFault)) throw error;
    throw new JsonFault(
      `The value is not valid JSON: ${error.message}. Correct it, or change the content type.`,
      error.at,
    );
  }
}
