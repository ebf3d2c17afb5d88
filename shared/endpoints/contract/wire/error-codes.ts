/**
 * Extension error codes and error detail kinds (§13.3). The standard codes are in `../../../core/contract/errors.ts`.
 *
 * Invariant: a code has at most 64 bytes, which bounds the size of any stored result that includes one.
 */
import { ERROR_CODE, REVERSE_DNS } from "../../../core/contract/grammar.ts";

export const DetailKind = {
  /** The responder is not the incarnation that the request is bound to; the command did not run. */
  BindRefused: "ai.cotal.ep.bind-refused",
  /** The instance that answered knows no current lifecycle for the target actor. */
  TargetUnmapped: "ai.cotal.ep.target-unmapped",
  /** Added by the caller when the reply came from an incarnation that it did not bind to. */
  UnboundResponder: "ai.cotal.ep.unbound-responder",
} as const;
export type DetailKind = (typeof DetailKind)[keyof typeof DetailKind];

/** Error detail: the responder had no capacity for the request, and will accept it once others have ended. */
export const BUSY_DETAIL = "ai.cotal.busy";

export function isExtensionCode(code: string): boolean {
  return ERROR_CODE.test(code) && REVERSE_DNS.test(code);
}
