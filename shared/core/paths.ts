/** Compares paths by their text, without reading the disk. */
import { join } from "node:path";

/** Whether `path` is `parent` or lies below it. */
export const isWithin = (parent: string, path: string): boolean => join(path, "/").startsWith(join(parent, "/"));
