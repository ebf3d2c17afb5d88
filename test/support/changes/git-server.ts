/** A plain Git server over HTTP, without a forge's API, to which anyone may push. */
import { once } from "node:events";
import { type IncomingMessage, type ServerResponse, createServer } from "node:http";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { execa } from "execa";
import { createRepository, git } from "./repository.ts";

export const REPOSITORY = "shop.git";

/** Creates `REPOSITORY` in `directory`, with one commit. */
export function createServedRepository(directory: string): void {
  createRepository(join(directory, "source"));
  git(directory, "clone", "--bare", "source", REPOSITORY);
}

/** Returns the function that stops the server. */
export async function serveGit(directory: string, host: string, port: number): Promise<() => void> {
  const server = createServer((request, response) => {
    answer(directory, request, response).catch(() => response.writeHead(500).end());
  });
  await once(server.listen(port, host), "listening");
  return () => server.close().closeAllConnections();
}

async function answer(directory: string, request: IncomingMessage, response: ServerResponse): Promise<void> {
  const { pathname, search } = new URL(request.url ?? "", "http://localhost");
  if (!pathname.startsWith(`/${REPOSITORY}/`)) return void response.writeHead(404).end();
  const env = {
    GIT_PROJECT_ROOT: directory,
    GIT_HTTP_EXPORT_ALL: "1",
    REMOTE_USER: "cotal",
    REQUEST_METHOD: request.method,
    PATH_INFO: pathname,
    QUERY_STRING: search.slice(1),
    CONTENT_TYPE: request.headers["content-type"],
    HTTP_CONTENT_ENCODING: request.headers["content-encoding"],
  };
  const input = await buffer(request);
  const { stdout } = await execa("git", ["http-backend"], { env, input, encoding: "buffer", stripFinalNewline: false });
  const output = Buffer.from(stdout);
  response.writeHead(200, { "content-type": /Content-Type: (.*)/.exec(output.toString())?.[1] });
  response.end(output.subarray(output.indexOf("\r\n\r\n") + 4));
}
