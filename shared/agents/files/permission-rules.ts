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
    /** A kind of tool, or with `server` the name of one. */
    tool: z.string().trim().min(1).max(256).optional(),
    /** The name of an MCP server. */
    server: z.string().trim().min(1).max(256).optional(),
    command: z.string().trim().min(1).max(4096).optional(),
    path: z
      .string()
      .min(1)
      .max(1024)
      .refine(isPathPattern, "expected a path inside the working directory, with only the wildcards *, ** and ?")
      .optional(),
  })
  .refine(({ tool = "other", server }) => server !== undefined || TOOL_KINDS.some((kind) => kind === tool), {
    path: ["tool"],
    error: `expected one of ${TOOL_KINDS.join(", ")}; for an MCP tool, write {server: NAME, tool: NAME}`,
  })
  .refine(
    ({ tool, command, path, server }) => (tool ?? command ?? path ?? server) !== undefined,
    "give a tool, a command or a path, or an MCP server",
  )
  .refine(
    ({ server, command, path }) => server === undefined || (command ?? path) === undefined,
    "a rule for an MCP server has no command or path; name its tool with tool",
  )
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

type HasRules = { readonly permissionRules?: readonly PermissionRule[] | undefined };

export const restrictingRules = ({ permissionRules = [] }: HasRules): PermissionRule[] =>
  permissionRules.filter(({ decision }) => decision !== "allow");

/** The rules that deny a kind of call, or ask about it. Programs read and search without asking unless they are told to. */
export const rulesRestricting = (persona: HasRules, kind: "read" | "search" | "fetch" | "execute"): PermissionRule[] =>
  restrictingRules(persona).filter(
    ({ server, command, tool = command === undefined ? "read" : "execute" }) => server === undefined && tool === kind,
  );
