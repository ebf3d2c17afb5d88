/** Each weakness that a safety test demonstrates must be listed in the manual. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";

const text = readFileSync(join(import.meta.dirname, "..", "..", "..", "docs", "reference", "risks.md"), "utf8");

test("W9.20 each residual risk is documented by name", () => {
  const named = [...text.matchAll(/^- \*\*(.+?)\.?\*\*/gm)].map(([, name]) => name);
  expect(named).toEqual(
    expect.arrayContaining([
      "Metadata leaks",
      "Direct messages are plain text",
      "No non-repudiation",
      "Message ids are not secret",
      "A role's holders share one queue",
      "A pull on a role's queue can stay open after its client disconnects",
      "A wildcard reply subject disrupts pending replies",
      "NATS message tracing reveals subscribers",
      "Junk can appear on a live subject",
    ]),
  );
  expect(text).toMatch(/admin/);
});
