/** Turns a decision on a tool call into one of the options that the program has offered. */
import type { RequestPermissionRequest, RequestPermissionResponse } from "@agentclientprotocol/sdk";
import type { RunnerContext } from "../../context.ts";

/** An "always" option would also approve later calls, so it is used only if the persona allows every call anyway. */
export function selectOption(
  { launch: { persona }, transcript }: RunnerContext,
  { options }: RequestPermissionRequest,
  allow: boolean | undefined,
): RequestPermissionResponse {
  const allowsAll =
    persona.permissions === "allow" && (persona.permissionRules ?? []).every(({ decision }) => decision === "allow");
  const kinds = allow === true ? ["allow_once", ...(allowsAll ? ["allow_always"] : [])] : ["reject_once"];
  const [option] = allow === undefined ? [] : kinds.flatMap((wanted) => options.filter(({ kind }) => kind === wanted));
  if (option !== undefined) return { outcome: { outcome: "selected", optionId: option.optionId } };
  if (allow === true)
    transcript.add("runner", "Cancelled an allowed call, because its program cannot allow it just once");
  return { outcome: { outcome: "cancelled" } };
}
