/** Entry point of each built daemon and helper program. */
import { basename, join } from "node:path";
import { loadBundle, writeCaches } from "./code-cache.ts";

/** The bundle's relative path. The build supplies it. */
declare const BUNDLE: string;

/** By this time the start-up code has run, and V8 has not yet discarded its bytecode as unused. */
const WRITE_AFTER_MS = 5000;

setTimeout(writeCaches, WRITE_AFTER_MS).unref();
process.once("exit", (code) => {
  if (code === 0) writeCaches();
});
// V8 rejects a cache that was written under other flags.
const use = [basename(import.meta.dirname), ...process.execArgv].join("").replaceAll(/\W+/g, "-");
loadBundle(join(import.meta.dirname, BUNDLE), use);
