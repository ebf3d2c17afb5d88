/** The configuration format of each supported MCP client. */

export type ServerCommand = { readonly command: string; readonly args: readonly string[] };

type Client = {
  /** Where the configuration goes, relative to the user's project unless it starts with `~`. */
  readonly file: string;
  readonly render: (server: ServerCommand) => string;
};

const json = (value: object): string => JSON.stringify(value, undefined, 2);
const stdioServer = (server: ServerCommand): string => json({ mcpServers: { cotal: { type: "stdio", ...server } } });

export const MCP_CLIENTS: ReadonlyMap<string, Client> = new Map<string, Client>([
  ["claude", { file: ".mcp.json", render: stdioServer }],
  [
    "codex",
    {
      file: "~/.codex/config.toml",
      // JSON strings and arrays are also valid TOML.
      render: ({ command, args }) =>
        `[mcp_servers.cotal]\ncommand = ${JSON.stringify(command)}\nargs = ${JSON.stringify(args)}`,
    },
  ],
  ["gemini", { file: ".gemini/settings.json", render: (server) => json({ mcpServers: { cotal: server } }) }],
  ["cursor", { file: ".cursor/mcp.json", render: stdioServer }],
  [
    "opencode",
    {
      file: "opencode.json",
      render: ({ command, args }) => json({ mcp: { cotal: { type: "local", command: [command, ...args] } } }),
    },
  ],
]);
