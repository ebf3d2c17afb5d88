/** The configuration format of each supported MCP client. */

export type ServerCommand = { readonly command: string; readonly args: readonly string[] };

/** A publication. The client reads the bearer token from `tokenVariable`, so the settings have no secret. */
export type HttpServer = { readonly name: string; readonly url: string; readonly tokenVariable: string };

export type Client = {
  /** Where the configuration goes, relative to the user's project unless it starts with `~`. */
  readonly file: string;
  readonly render: (server: ServerCommand) => string;
  readonly renderHttp: (server: HttpServer) => string;
};

const json = (value: object): string => JSON.stringify(value, undefined, 2);
const stdioServer = (server: ServerCommand): string => json({ mcpServers: { cotal: { type: "stdio", ...server } } });
const bearer = (token: string): object => ({ Authorization: `Bearer ${token}` });
const httpServer = ({ name, url, tokenVariable }: HttpServer): string =>
  json({ mcpServers: { [name]: { type: "http", url, headers: bearer(`\${${tokenVariable}}`) } } });

export const MCP_CLIENTS: ReadonlyMap<string, Client> = new Map<string, Client>([
  ["claude", { file: ".mcp.json", render: stdioServer, renderHttp: httpServer }],
  [
    "codex",
    {
      file: "~/.codex/config.toml",
      // JSON strings and arrays are also valid TOML.
      render: ({ command, args }) =>
        `[mcp_servers.cotal]\ncommand = ${JSON.stringify(command)}\nargs = ${JSON.stringify(args)}`,
      renderHttp: ({ name, url, tokenVariable }) =>
        `[mcp_servers.${name}]\nurl = ${JSON.stringify(url)}\nbearer_token_env_var = "${tokenVariable}"`,
    },
  ],
  [
    "gemini",
    {
      file: ".gemini/settings.json",
      render: (server) => json({ mcpServers: { cotal: server } }),
      renderHttp: httpServer,
    },
  ],
  [
    "cursor",
    {
      file: ".cursor/mcp.json",
      render: stdioServer,
      renderHttp: ({ name, url, tokenVariable }) =>
        json({ mcpServers: { [name]: { url, headers: bearer(`\${env:${tokenVariable}}`) } } }),
    },
  ],
  [
    "opencode",
    {
      file: "opencode.json",
      render: ({ command, args }) => json({ mcp: { cotal: { type: "local", command: [command, ...args] } } }),
      renderHttp: ({ name, url, tokenVariable }) =>
        json({ mcp: { [name]: { type: "remote", url, oauth: false, headers: bearer(`{env:${tokenVariable}}`) } } }),
    },
  ],
]);
