/** Which of several personas of one name an owner gets. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { createCatalog } from "../../../services/manager/personas/catalog.ts";
import type { SharedState } from "../../../services/manager/shared-state.ts";
import { PersonasAnswer } from "../../../shared/agents/contract/manager-shapes.ts";
import { zodClosure } from "../../../shared/endpoints/contract/schema/zod-schema.ts";

const ownerOf = (letter: string): string => `u_${letter.repeat(26)}`;

function directoryFor(letter: string): string {
  const directory = mkdtempSync(join(tmpdir(), "cotal-personas-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  writeFileSync(join(directory, "coder.md"), `---\nowner: ${ownerOf(letter)}\ndescription: ${letter}\n---\nHelp.\n`);
  return directory;
}

test.each(["a", "b", "c"])("other owners' files do not hide the persona of owner %s", async (letter) => {
  const personas = [{ name: "coder", text: "---\ndescription: c\n---\nHelp.\n" }];
  const state = { personas: () => ({ read: async () => ({ personas }) }) } as unknown as SharedState;
  const catalog = createCatalog(["a", "b"].map(directoryFor), state, { workspace: tmpdir() });
  expect((await catalog.load(ownerOf(letter), "coder")).persona.description).toBe(letter);
  expect(await catalog.list(ownerOf(letter))).toMatchObject([{ description: letter }]);
});

test("the listing's schema has the digest that released clients send", () => {
  expect(zodClosure(PersonasAnswer).digest).toBe(
    "sha256:c2e2b9c240753a35d85d2f0112de6f4e41ba75ab37c8976b5c1b6e633c238e92",
  );
});
