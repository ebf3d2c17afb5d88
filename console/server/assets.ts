/** Loads the web application into memory. A package or image contains it; a checkout builds it at each start. */
import { existsSync, readFileSync, readdirSync } from "node:fs";
import { extname, join } from "node:path";
import { gzipSync } from "node:zlib";

export type Asset = { readonly type: string; readonly body: Buffer; readonly gzipped: Buffer };
/** By file name. */
export type Assets = ReadonlyMap<string, Asset>;

const TYPES: Readonly<Record<string, string>> = {
  ".html": "text/html",
  ".js": "text/javascript",
  ".css": "text/css",
  ".svg": "image/svg+xml",
};

export async function loadAssets(): Promise<Assets> {
  const built = join(import.meta.dirname, "..", "assets");
  if (existsSync(built)) return new Map(readdirSync(built).map((name) => entry(name, readFileSync(join(built, name)))));
  const { build } = await import("vite");
  const result = await build({
    root: join(import.meta.dirname, "..", "web"),
    configLoader: "native",
    build: { write: false },
  });
  const files = "output" in result ? result.output : [];
  return new Map(
    files.map((file) => entry(file.fileName, Buffer.from(file.type === "chunk" ? file.code : file.source))),
  );
}

function entry(name: string, body: Buffer): [string, Asset] {
  return [name, { type: `${TYPES[extname(name)] ?? "text/plain"}; charset=utf-8`, body, gzipped: gzipSync(body) }];
}
