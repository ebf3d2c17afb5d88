/** Makes a name safe to show. The built-in workflows import this file, so it may use only the workflow language. */
import { keepEnd } from "../../shared/core/contract/shorten.ts";

const MAX_NAME_LENGTH = 100;

/** Agents choose file names, so one that could pass for another line is quoted. */
export function printable(name: string, maxLength = MAX_NAME_LENGTH): string {
  const text = /[\p{C}\p{Zl}\p{Zp}]/u.test(name) ? JSON.stringify(name).replace(/[\p{C}\p{Zl}\p{Zp}]/gu, "?") : name;
  return keepEnd(text, maxLength, "…");
}
