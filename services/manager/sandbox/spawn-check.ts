/** Keeps a spawn that brings its own definition from weakening the sandbox of the persona whose name it uses. */
import type { Persona } from "../../../shared/agents/files/persona.ts";
import { allowsHost, sandboxOf } from "../../../shared/agents/sandbox/settings.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";

export function assertKeepsSandbox(name: string, existing: Persona | undefined, definition: Persona): void {
  const [required, given] = [sandboxOf(existing ?? {}), sandboxOf(definition)];
  if (required === undefined) return;
  const { hosts } = required;
  if (given !== undefined && (hosts === undefined || given.hosts?.every((host) => allowsHost(hosts, host)))) return;
  throw notExecuted(
    ErrorCode.PermissionDenied,
    `the persona ${name} has a sandbox, which a spawn cannot remove or widen`,
    "give the definition the same sandbox",
  );
}
