/** Builds the web application into one flat directory, which the server loads into memory. */
import { join } from "node:path";
import type { UserConfig } from "vite";

export default {
  logLevel: "warn",
  oxc: { jsx: { runtime: "automatic", importSource: "preact", development: false } },
  build: {
    outDir: "../assets",
    emptyOutDir: true,
    assetsDir: "",
    // The content security policy forbids data URLs.
    assetsInlineLimit: 0,
    modulePreload: { polyfill: false },
    license: { fileName: "licenses.txt" },
    rolldownOptions: { input: ["index.html", "terminal.html"].map((page) => join(import.meta.dirname, page)) },
  },
} satisfies UserConfig;
