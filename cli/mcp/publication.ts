/** Prints what an MCP client needs to ask a publication over HTTP: its settings, and apart from those, the token. */
import { MCP_PATH } from "../../shared/a2a/contract/server.ts";
import { ErrorCode, badRequest, notExecuted } from "../../shared/core/contract/errors.ts";
import { ID_TOKEN } from "../../shared/core/contract/grammar.ts";
import { parseJson } from "../../shared/core/contract/json.ts";
import { isLoopback } from "../../shared/core/http/proxy.ts";
import { readTextFile } from "../../shared/core/text-file.ts";
import { SecretFile, bearerToken } from "../../shared/local/sign-in/secret-file.ts";
import { hasOperatorCredentials } from "../a2a/operator-calls.ts";
import { listPublications, waitUntilServedOverMcp } from "../a2a/publication-store.ts";
import type { Target } from "../core/connection/target.ts";
import { UsageError } from "../core/exit.ts";
import type { Output } from "../core/output/output.ts";
import { oneLine } from "../core/output/text.ts";
import type { Client, HttpServer } from "./clients.ts";

const PUBLICATION_PATH = /^(?<path>.*\/a2a\/(?<name>[\w-]+))(?:\/mcp)?\/?$/;
const EXAMPLE = "give its name, or an address such as https://agents.example.com/a2a/support";

/** `given` is the name of a publication in the space, or the address of any. */
export async function printHttpConfig(
  { out, target }: { readonly out: Output; readonly target: () => Target },
  client: Client & { readonly name: string },
  given: string,
): Promise<void> {
  const server = serverAt(ID_TOKEN.test(given) ? await findUrl(target(), given) : given);
  const config = client.renderHttp(server);
  out.note(`Add this to ${client.file}:`);
  out.item({ kind: "mcp-http-config", client: client.name, file: client.file, ...server, config }, config);
  out.note("Then start the client with a caller's token in its environment:");
  out.note(`  export ${server.tokenVariable}=$(cotal mcp token SECRET_FILE)`);
  const { protocol, hostname } = new URL(server.url);
  if (protocol === "http:" && !isLoopback(hostname))
    out.note("Warning: this address has no TLS, so anyone on the network can read the token.");
}

async function findUrl(target: Target, name: string): Promise<string> {
  const next = "give the publication's address instead of its name";
  if (!hasOperatorCredentials(target))
    throw notExecuted(ErrorCode.PermissionDenied, "only the operator can look up a publication", next);
  // Without a publication, no server would start.
  if ((await listPublications(target)).every((publication) => publication.name !== name))
    throw notExecuted(ErrorCode.NotFound, `the space publishes nothing as ${name}`, "see cotal agent published");
  return waitUntilServedOverMcp(target, name);
}

/** Its errors do not repeat the address, which may have a secret in it. */
function serverAt(address: string): HttpServer {
  const url = URL.canParse(address) ? new URL(address) : undefined;
  const { path, name = "" } = PUBLICATION_PATH.exec(url?.pathname ?? "")?.groups ?? {};
  if (url === undefined || !["http:", "https:"].includes(url.protocol) || !ID_TOKEN.test(name))
    throw new UsageError("--publication does not name a publication", { next: EXAMPLE });
  if (url.username + url.password + url.search + url.hash !== "")
    throw new UsageError("the address must have no user, query or fragment", { next: EXAMPLE });
  const tokenVariable = `COTAL_MCP_TOKEN_${name.toUpperCase().replaceAll("-", "_")}`;
  return { name, url: `${url.origin}${path}${MCP_PATH}`, tokenVariable };
}

export function printToken(out: Output, file: string): void {
  const secret = SecretFile.safeParse(parseJson(readTextFile(file))).data;
  if (secret === undefined)
    throw badRequest(`${oneLine(file)} is not a secret's file`, "create one with cotal actor secret --a2a-only --out");
  const token = bearerToken(secret);
  out.item({ kind: "mcp-token", actor: secret.actor, token }, token);
}
