import { spawn } from "node:child_process";
import { expect, test } from "vitest";
import { trackChild } from "../../../launcher/child.ts";
import { CotalError } from "../../../shared/core/contract/errors.ts";

test("a child that exits during start-up is not ready", async () => {
  const child = await trackChild({
    name: "example",
    log: "",
    process: spawn("sh", ["-c", "exit 70"]),
    untilReady: (ended) => new Promise((resolve) => ended.addEventListener("abort", () => resolve())),
    readyTimeoutMs: 60_000,
    exitError: ({ code }) => new CotalError("internal", `exited with ${code}`),
  });
  await expect(child.ready).rejects.toThrow("exited with 70");
});
