/** What a runner does with the files of earlier releases. */

/** Version 0.7.0 named a received file after its index and the start of its input's key, and not after its tags. */
export function isOldFileFor(keys: readonly string[], name: string): boolean {
  const key = name.replace(/^\d+-/, "");
  return keys.some((each) => key.startsWith(each.slice(0, 9)));
}
