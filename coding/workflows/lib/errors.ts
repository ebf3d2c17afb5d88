/** Types what a `catch` receives. */

/** What a failed step or assertion throws. A step's `kind` is an error code, such as "unavailable". */
export type StepError = Error & { readonly kind?: string; readonly code?: string };

export function asStepError(thrown: unknown): StepError {
  return thrown as StepError;
}
