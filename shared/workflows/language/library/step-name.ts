/** The name of a step, which becomes part of its key. */
import { hash } from "node:crypto";
import { z } from "zod";

const MAX_KEPT_LENGTH = 64;
const MAX_TEXT_LENGTH = 4096;
const HASH_LENGTH = 16;

export const NAME_HINT = 'expected kebab-case, such as "code-review"';

/** Whether the standard language accepts a name. */
export const isStandardName = (name: unknown): boolean =>
  typeof name === "string" && name.length <= MAX_KEPT_LENGTH && /^[a-z0-9](?:[a-z0-9-]*[a-z0-9])?$/.test(name);

export const isReleasedName = (name: unknown): boolean => isStandardName(name) && !String(name).includes("--");

/**
 * Returns a standard name unchanged. Other text is reduced to kebab-case and gets a hash, so that different texts keep
 * different names. No standard name contains the `_` before the hash, and it is valid in a channel's name.
 */
export function stepNameOf(text: string): string {
  if (isStandardName(text)) return text;
  const words = text
    .normalize("NFKD")
    .replace(/\p{M}/gu, "")
    .replace(/([a-z])([A-Z])/g, "$1-$2");
  const readable = (words.toLowerCase().match(/[a-z0-9]+/g) ?? ["step"]).join("-");
  return `${readable.slice(0, MAX_KEPT_LENGTH - HASH_LENGTH - 1)}_${hash("sha256", text).slice(0, HASH_LENGTH)}`;
}

export const StepName = z.string().min(1).max(MAX_TEXT_LENGTH).transform(stepNameOf);
