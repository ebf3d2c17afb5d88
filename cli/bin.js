#!/usr/bin/env node
// A checkout always runs the source. An installed package contains only the build.
import "./require-node.js";

const { existsSync } = process.getBuiltinModule("node:fs");

if (existsSync(new URL("main.ts", import.meta.url))) {
  const cache = process.env.NODE_COMPILE_CACHE ?? `${import.meta.dirname}/../node_modules/.cache/cotal`;
  process.getBuiltinModule("node:module").enableCompileCache(cache);
  await import("./main.ts");
} else {
  await import("#cli");
}
