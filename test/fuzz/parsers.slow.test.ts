import { test } from "vitest";
import { expectNoParserFaults } from "./run.ts";

test("no parser crashes, hangs or exhausts memory on malformed input", async () => {
  await expectNoParserFaults(200, 170_000);
});
