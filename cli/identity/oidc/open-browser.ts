/**
 * Opens a URL in the user's browser, if there is one.
 *
 * The URL must be a local file or have been validated by `address.ts`. It is passed as one argument, without a shell.
 */
import { spawn } from "node:child_process";
import { delimiter, join } from "node:path";
import { isExecutable } from "../../../shared/core/files.ts";

type Env = Readonly<Record<string, string | undefined>>;
type Opener = { readonly file: string; readonly args: readonly string[] };

/** Returns the platform's URL opener, or `undefined` if there is none or no display. */
export function findOpener(platform: NodeJS.Platform, env: Env): Opener | undefined {
  switch (platform) {
    case "darwin":
      return { file: "/usr/bin/open", args: [] };
    case "win32":
      return { file: "rundll32.exe", args: ["url.dll,FileProtocolHandler"] };
    default:
      return isEmpty(env["DISPLAY"]) && isEmpty(env["WAYLAND_DISPLAY"]) ? undefined : onPath("xdg-open", env);
  }
}

function onPath(name: string, env: Env): Opener | undefined {
  const file = (env["PATH"] ?? "")
    .split(delimiter)
    .filter((folder) => folder.startsWith("/"))
    .map((folder) => join(folder, name))
    .find(isExecutable);
  return file === undefined ? undefined : { file, args: [] };
}

const isEmpty = (value: string | undefined): boolean => value === undefined || value === "";

/** Returns whether a launch was attempted. That does not guarantee that a browser opened. */
export function openInBrowser(address: URL): boolean {
  const opener = findOpener(process.platform, process.env);
  if (opener === undefined) return false;
  const child = spawn(opener.file, [...opener.args, address.href], { stdio: "ignore", detached: true });
  // A failed launch is harmless, because the URL has been printed.
  child.once("error", () => undefined);
  child.unref();
  return true;
}
