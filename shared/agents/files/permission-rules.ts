/** The persona field `permissionRules`. The runner applies it to the requests that an agent program sends. */
import { z } from "zod";

const TOOL_KINDS = [
  "read",
  "edit",
  "delete",
  "move",
  "search",
  "execute",
  "think",
  "fetch",
  "switch_mode",
  "other",
] as const;
const MAX_RULES = 256;

/** Syntax that is not supported is refused, because a rule that denies would otherwise never match. */
const isPathPattern = (pattern: string): boolean => !/^[~!]|[{}\\]/.test(pattern) && !pattern.split("/").includes("..");

const Rule = z
  .strictObject({
    decision: z.enum(["allow", "deny", "ask"], "expected allow, deny or ask"),
    tool: z.enum(TOOL_KINDS, `expected one of ${TOOL_KINDS.join(", ")}`).optional(),
    command: z.string().trim().min(1).max(4096).optional(),
    path: z
      .string()
      .min(1)
      .max(1024)
      .refine(isPathPattern, "expected a path inside the working directory, with only the wildcards *, ** and ?")
      .optional(),
  })
  .refine(({ tool, command, path }) => (tool ?? command ?? path) !== undefined, "give a tool, a command or a path")
  .refine(
    ({ decision, path = "" }) => decision !== "allow" || !path.startsWith("/"),
    "a rule can allow only a path inside the working directory; remove the leading /",
  )
  .refine(
    ({ tool = "execute", command }) => command === undefined || tool === "execute",
    "only the tool execute has a command",
  )
  .refine(
    ({ tool, command, path }) => path === undefined || (command === undefined && tool !== "execute"),
    "a rule for commands cannot have a path, because the files that a command uses are not known",
  );

export type PermissionRule = z.infer<typeof Rule>;
export const PermissionRules: z.ZodType<PermissionRule[]> = z
  .array(Rule, "expected a list, as in [{decision: allow, command: npm test}]")
  .max(MAX_RULES);
