/** Warnings for the programmer who uses the SDK. */

/** Node prints it without any listener, and `--disable-warning=CODE` silences it. A web page logs it instead. */
export function emitWarning(
  message: string,
  { code, detail }: { readonly code: string; readonly detail: string },
): void {
  const { process } = globalThis as { process?: Partial<NodeJS.Process> };
  if (process?.emitWarning === undefined) console.warn(`[${code}] ${message}. ${detail}`);
  else process.emitWarning(message, { code, detail });
}
