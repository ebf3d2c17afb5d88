/** Locates the programs and other files that ship with Cotal, in a checkout or in a build. */
import { extname, join } from "node:path";

/** Returns a file that ships with the code. In a checkout and in a build, this module is one directory below the root. */
export function assetPath(name: string): string {
  return join(import.meta.dirname, "..", name);
}

/** Returns the file of a program such as `services/auth/main`: TypeScript in a checkout, JavaScript in a build. */
export function programPath(name: string): string {
  return assetPath(name + extname(import.meta.filename));
}
