/** Reports a fault that a library gives its store no way to report. */
export function warn(message: string): void {
  // oxlint-disable-next-line no-console -- Edge runtimes have no `process.emitWarning`.
  console.warn(message);
}
