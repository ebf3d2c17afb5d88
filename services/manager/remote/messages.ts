/** The messages between `cotal manager` and the manager process that it starts. */
import type { CotalError } from "../../../shared/core/contract/errors.ts";
import type { Registration, RegistrationStep } from "../../../shared/identity/contract/authorities.ts";

export type SentError = Pick<CotalError, "code" | "message" | "details"> & { readonly next?: string };

/** Only one `register` is outstanding at a time. */
export type ManagerMessage =
  | { readonly kind: "register"; readonly step: RegistrationStep }
  | { readonly kind: "ready"; readonly instanceId: string }
  | { readonly kind: "recovered" }
  | { readonly kind: "degraded" | "failed"; readonly error: SentError }
  | { readonly kind: "log"; readonly line: string };

export type RegisterReply = { readonly registration: Registration } | { readonly error: SentError };

export const toSentError = ({ code, message, next, details }: CotalError): SentError => ({
  code,
  message,
  details,
  ...(next && { next }),
});
