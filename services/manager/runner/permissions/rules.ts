/**
 * Applies a persona's `permissionRules` to a tool call.
 *
 * Invariants
 * 1. A rule allows only a call that is known to match it completely.
 * 2. A rule denies or asks if any part of the call matches. If that cannot be told, the result is `unclear`.
 */
import type { PermissionRule } from "../../../../shared/agents/files/permission-rules.ts";
import { allowsCommand, coversCommand } from "../../../../shared/agents/files/rules/commands.ts";
import { allowsTool, coversTool, namesTool } from "../../../../shared/agents/files/rules/mcp-tools.ts";
import { type ParsedLine, parseCommandLine } from "./command-line.ts";
import { type ResolvedPath, allowsPath, coversPath, realPath, resolvePath } from "./rule-paths.ts";
import type { CallFacts } from "./tool-call.ts";

export const CHANGES_FILES: readonly unknown[] = ["edit", "delete", "move"];
const USES_FILES: readonly unknown[] = [...CHANGES_FILES, "read", "search"];

type Call = CallFacts & {
  readonly resolved: readonly ResolvedPath[];
  readonly knowsPaths: boolean;
  readonly line: ParsedLine | undefined;
};

/** `cwd` is the agent's working directory, with links resolved. Returns undefined if no rule applies. */
export function applyRules(
  rules: readonly PermissionRule[],
  facts: CallFacts,
  cwd: string,
): PermissionRule["decision"] | "unclear" | undefined {
  if (rules.length === 0) return undefined;
  const resolved = facts.paths.flatMap((path) => resolvePath(cwd, path) ?? []);
  const knowsPaths = resolved.length > 0 && resolved.length === facts.paths.length && facts.hidesPaths !== true;
  const line = facts.command === undefined ? undefined : parseCommandLine(facts.command);
  const call = { ...facts, resolved, knowsPaths, line };
  const that = (decision: string): PermissionRule[] => rules.filter((rule) => rule.decision === decision);
  const denies = that("deny").map((rule) => covers(rule, call, cwd));
  const asks = that("ask").map((rule) => covers(rule, call, cwd));
  if (denies.includes(true)) return "deny";
  if (denies.includes("unclear")) return "unclear";
  if (asks.includes(true)) return "ask";
  if (asks.includes("unclear")) return "unclear";
  return allows(that("allow"), call, cwd) ? "allow" : undefined;
}

function allows(rules: readonly PermissionRule[], call: Call, cwd: string): boolean {
  const { kind, directory, resolved } = call;
  const { mcp } = call;
  if (mcp !== undefined && rules.some((rule) => allowsTool(rule, mcp))) return true;
  const own = rules.filter(({ server, tool = kind }) => server === undefined && tool === kind);
  if (kind === "execute") {
    const isHere = directory !== undefined && realPath(cwd, directory) === cwd;
    return own.some(({ command, path }) =>
      command === undefined
        ? path === undefined
        : isHere && call.command !== undefined && allowsCommand(command, call.command),
    );
  }
  const patterns = own.filter(({ command }) => command === undefined).map(({ path }) => path);
  if (!CHANGES_FILES.includes(kind) && patterns.includes(undefined)) return true;
  if (!USES_FILES.includes(kind) || !call.knowsPaths) return false;
  return resolved.every((path) => patterns.some((pattern = "**") => allowsPath(pattern, path)));
}

function covers(rule: PermissionRule, call: Call, cwd: string): boolean | "unclear" {
  const { tool, command, path, server } = rule;
  const { kind, line, mcp } = call;
  if (server !== undefined) return mcp !== undefined && coversTool(rule, mcp);
  if (command !== undefined && mcp !== undefined) return namesTool(command, mcp);
  const isImplied = tool === "edit" ? CHANGES_FILES.includes(kind) : tool === "delete" && call.deletes === true;
  if (tool !== undefined && tool !== kind && !isImplied) return false;
  if (command !== undefined) {
    if (kind !== "execute") return false;
    if (line !== undefined && coversCommand(command, line)) return true;
    return line?.isComplete === true ? false : "unclear";
  }
  if (path === undefined || call.resolved.some((found) => coversPath(path, found, cwd))) return true;
  return USES_FILES.includes(kind) && !call.knowsPaths ? "unclear" : false;
}
