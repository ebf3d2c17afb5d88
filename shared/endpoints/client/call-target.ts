/** Converts the target of a command, the actor that it applies to, into subject tokens and body fields (§13.2). */
import { badRequest } from "../../core/contract/errors.ts";
import { type Principal, principal } from "../../core/contract/principals.ts";
import type { CommandDocument } from "../contract/schema/documents.ts";
import type { BodyTarget } from "../contract/wire/envelope.ts";
import { AuthzMode, type TargetBlock } from "../contract/wire/grammar.ts";

/** The actor that a command applies to, and the mode by which the call is authorised. */
export type CallTarget =
  | { readonly mode: typeof AuthzMode.Self }
  | ({ readonly mode: Exclude<AuthzMode, typeof AuthzMode.Self> } & BodyTarget);

export type EncodedTarget = {
  /** The target's tokens in the request subject. */
  readonly block?: TargetBlock;
  readonly body?: BodyTarget;
  /** The target principal. Absent when the caller targets itself. */
  readonly who?: Principal;
};

/** Throws `bad-request` if the target is missing, unexpected, or in an unsupported mode. */
export function encodeTarget(
  command: Pick<CommandDocument, "name" | "targeted" | "modes">,
  target?: CallTarget,
): EncodedTarget {
  const modes = (command.modes ?? []).join(", ");
  if (target === undefined) {
    if (!command.targeted) return {};
    throw badRequest(`${command.name} requires a target`, `pass a target with one of these modes: ${modes}`);
  }
  if (!command.targeted) throw badRequest(`${command.name} does not take a target`, "omit the target");
  if (command.modes?.includes(target.mode) !== true) {
    throw badRequest(
      `${command.name} does not support the target mode ${target.mode}`,
      `use one of these modes: ${modes}`,
    );
  }
  if (target.mode === AuthzMode.Self) return { block: { mode: target.mode } };
  const { mode, ...body } = target;
  const { owner, actor, lifecycleUid: uid } = body;
  const who = principal(owner, actor);
  const isExact = mode === AuthzMode.Handle || mode === AuthzMode.Exact;
  return { who, body, block: isExact ? { mode, owner, actor, uid } : { mode, owner } };
}
