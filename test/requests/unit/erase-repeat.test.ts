/** Which failures of a daemon an erasure outlasts. */
import { expect, test } from "vitest";
import { repeatingAfterRestart } from "../../../cli/requests/erase/repeat.ts";
import { CotalError } from "../../../shared/core/contract/errors.ts";

test.concurrent.each([
  ["unavailable", "unknown", "erased"],
  ["unavailable", "not-executed", "unavailable"],
  ["internal", "unknown", "internal"],
] as const)("a call that first fails as %s and %s ends as %s", async (code, outcome, expected) => {
  let calls = 0;
  const call = async (_endpoint: string, command: string) => {
    if (command !== "erase") throw new CotalError("unavailable", "the registry cannot be read");
    if ((calls += 1) === 1) throw new CotalError(code, "it failed", { outcome });
    return { data: "erased" };
  };
  const ended = repeatingAfterRestart(call as never)("delivery", "erase", {});
  expect(await ended.then(({ data }) => data).catch((error) => error.code)).toBe(expected);
});
