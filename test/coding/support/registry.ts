/** An npm registry with the package `greeting`. A real one cannot be made to fail on demand. */
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:http";
import { join } from "node:path";
import { onTestFinished } from "vitest";
import { writeFiles } from "../../support/changes/repository.ts";
import { newRoot } from "../../support/new-root.ts";

/** It answers every request with `status`, until that is set to 200. */
export async function startRegistry() {
  const root = newRoot();
  const manifest = { name: "greeting", version: "1.0.0" };
  writeFiles(root, { "package/package.json": JSON.stringify(manifest), "package/index.js": "" });
  const tarball = execFileSync("tar", ["-cz", "package"], { cwd: root });
  const server = createServer((request, response) => {
    registry.requests += 1;
    const versions = { "1.0.0": { ...manifest, dist: { tarball: `${url}/greeting.tgz` } } };
    const body = request.url?.endsWith(".tgz") ? tarball : JSON.stringify({ name: "greeting", versions });
    response.writeHead(registry.status).end(registry.status === 200 ? body : "");
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => server.close().closeAllConnections());
  const url = `http://127.0.0.1:${server.address().port}`;
  const npmrc = `registry=${url}\ncache=${join(root, "cache")}\nfetch-retries=0\naudit=false\n`;
  const registry = { url, npmrc, status: 503, requests: 0 };
  return registry;
}
