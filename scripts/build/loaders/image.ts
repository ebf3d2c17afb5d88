/**
 * Entry point of each program in the Docker image. A container cannot usually write a code cache, so the image's build
 * writes them with runs that fail or print help (launcher/container/warm-cache.ts). Programs and commands share them.
 */
import { join } from "node:path";
import { loadBundle, writeCaches } from "./code-cache.ts";

/** The bundle's relative path. The build supplies it. */
declare const BUNDLE: string;

process.once("exit", writeCaches);
// V8 rejects a cache that was written under other flags.
loadBundle(join(import.meta.dirname, BUNDLE), ["image", ...process.execArgv].join("").replaceAll(/\W+/g, "-"));
