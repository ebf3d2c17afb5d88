/** Reads files and folders that may not exist. */
import { accessSync, constants, readFileSync, readdirSync } from "node:fs";
import { systemCode } from "./contract/errors.ts";

function unlessMissing<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (thrown) {
    if (systemCode(thrown) === "ENOENT") return undefined;
    throw thrown;
  }
}

export function unlessFailing<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}

/** These two throw if the path exists but cannot be read. */
export const readIfThere = (path: string): string | undefined => unlessMissing(() => readFileSync(path, "utf8"));
export const listIfThere = (folder: string): string[] => unlessMissing(() => readdirSync(folder)) ?? [];

/** These two treat a path that cannot be read like a missing one. */
export const tryReadFile = (path: string, encoding: BufferEncoding = "utf8"): string | undefined =>
  unlessFailing(() => readFileSync(path, encoding));
export const tryListFolder = (folder: string): string[] => unlessFailing(() => readdirSync(folder)) ?? [];

export const isExecutable = (path: string): boolean =>
  unlessFailing(() => {
    accessSync(path, constants.X_OK);
    return true;
  }) ?? false;
