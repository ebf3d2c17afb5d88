/** Entry point of the built CLI. Each command has its own code cache, written after its first successful run. */
import { join } from "node:path";
import { loadBundle, writeCaches } from "./code-cache.ts";

/** The bundle's relative path and the names of the commands. The build supplies both. */
declare const BUNDLE: string;
declare const COMMANDS: readonly string[];

const args = process.argv.slice(2);
const isHelp = args.some((arg) => ["help", "--help", "-h"].includes(arg));

process.once("exit", (code) => {
  if (code === 0 && !isHelp) writeCaches();
});
loadBundle(join(import.meta.dirname, BUNDLE), args.find((arg) => COMMANDS.includes(arg)) ?? "none");
