/** A persona's `mcpServers`, in the form that Claude Code and most other MCP clients use. */
import { z } from "zod";
import { isObject } from "../../core/contract/json.ts";

const MAX_SERVERS = 32;
const REFERENCE = /\$\{([A-Za-z_]\w*)(?::-([^}]*))?\}/g;
const SERVER_FIELDS = ["command", "args", "env"];

const Word = z
  .string("expected text")
  .max(16_384)
  .refine((text) => !text.includes("\0"), "remove the NUL character");
const Argument = Word.refine(
  (text) => text.search(REFERENCE) === -1,
  "variables are replaced only in env, because other users can read a program's arguments",
);

const McpServer = z.object({
  command: Argument.refine((text) => text !== "", "name a program"),
  args: z.array(Argument, "expected a list, as in [-y, some-server]").max(256).optional(),
  env: z.record(z.string().regex(/^[A-Za-z_]\w*$/), Word, 'expected lines such as TOKEN: "${MY_TOKEN}"').optional(),
});
export type McpServer = z.infer<typeof McpServer>;

export const McpServers = z.record(z.string(), McpServer).superRefine((servers, context) => {
  const names = Object.keys(servers);
  if (names.length > MAX_SERVERS) context.addIssue(`a persona can have at most ${MAX_SERVERS} servers`);
  // Cotal approves its own tools by the start of their names, such as `mcp__cotal`.
  for (const name of names.filter((each) => !/^(?!cotal)[a-z\d][\w-]{0,63}$/i.test(each))) {
    const message = "use a name of 1 to 64 letters, digits, _ and - that does not start with cotal";
    context.addIssue({ code: "custom", path: [name], message });
  }
});

/**
 * Accepts a map, or the list of a Claude Code subagent. Leaves out, with a warning, the servers that have no command.
 * Returns undefined if none remains.
 */
export function serversWithCommand(given: unknown, warn: (problem: string) => void): object | undefined {
  const entries = [given]
    .flat()
    .flatMap((item): [string, unknown][] => (isObject(item) ? Object.entries(item) : [[String(item), null]]));
  const kept = entries.flatMap(([name, server]) => {
    if (!isObject(server) || server["command"] === undefined) {
      // Text in place of a name may be an address with a secret.
      const which = /^[\w-]{1,64}$/.test(name) ? name : "an entry";
      warn(`${which} has no effect without a command; add other servers in the agent program's own settings`);
      return [];
    }
    const unknown = Object.keys(server).filter((key) => key !== "type" && !SERVER_FIELDS.includes(key));
    if (unknown.length > 0) warn(`${unknown.join(", ")} has no effect; a server has command, args and env`);
    return [
      [name, Object.fromEntries(SERVER_FIELDS.flatMap((key) => (server[key] === null ? [] : [[key, server[key]]])))],
    ];
  });
  return kept.length === 0 ? undefined : (Object.fromEntries(kept) as object);
}

export const variablesIn = (value: string): string[] => Array.from(value.matchAll(REFERENCE), ([, name = ""]) => name);

/** Replaces each `${NAME}` and `${NAME:-default}` in a value of a server's `env`. */
export const expandVariables = (value: string, valueOf: (name: string, fallback?: string) => string): string =>
  value.replaceAll(REFERENCE, (_, name: string, fallback?: string) => valueOf(name, fallback));
