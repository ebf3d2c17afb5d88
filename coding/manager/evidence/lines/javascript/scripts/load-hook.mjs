// Instruments the modules that a program's own module hooks have compiled. `intercept-import.cjs` registers a new instance
// of this file after each of those hooks, and only the last instance acts.
import { createRequire } from "node:module";

const { instrumentContent } = createRequire(import.meta.url)("./instrument.cjs");

const LAST_INSTANCE = Symbol.for("the last load hook of Cotal");
globalThis[LAST_INSTANCE] = import.meta.url;

export async function load(url, context, nextLoad) {
  const result = await nextLoad(url, context);
  if (globalThis[LAST_INSTANCE] !== import.meta.url) return result;
  return { ...result, source: instrumentContent(result.source, url) };
}
