/** Keeps a persona that has a sandbox away from managers of earlier releases, which would ignore that field. */
import { ErrorCode, notExecuted } from "../../core/contract/errors.ts";
import type { StatusAnswer } from "../contract/manager-shapes.ts";

const FRONT_MATTER = /^\s*---[^]*?^(?:---|\.\.\.)\s*$/m;
const SANDBOX_FIELD = /(?:^|[{,])\s*["']?sandbox["']?\s*:(?!\s*["']?(?:false|no|off)\b)/im;

/** Judges a persona's text without parsing it, so that the SDK need not load a YAML parser. */
export const asksForSandbox = (text: string): boolean => SANDBOX_FIELD.test(FRONT_MATTER.exec(text)?.[0] ?? "");

/** Throws if the persona's `text` asks for a sandbox that one of the managers would ignore. */
export async function assertSandboxKnown(text: string, status: () => Promise<StatusAnswer>): Promise<void> {
  if (!asksForSandbox(text)) return;
  const older = (await status()).managers.find((manager) => !manager.knowsSandbox && manager.execution !== "none");
  if (older === undefined) return;
  throw notExecuted(
    ErrorCode.FailedPrecondition,
    `the manager ${older.instanceId} is of an earlier release, and would ignore the sandbox`,
    "upgrade it; for a local space, run cotal down and start it again",
  );
}
