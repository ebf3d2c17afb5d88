/** Which of several personas of one name an owner gets. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { createCatalog } from "../../../services/manager/personas/catalog.ts";
import type { SharedState } from "../../../services/manager/shared-state.ts";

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
  const catalog = createCatalog(["a", "b"].map(directoryFor), state);
  expect((await catalog.load(ownerOf(letter), "coder")).persona.description).toBe(letter);
  expect(await catalog.list(ownerOf(letter))).toMatchObject([{ description: letter }]);
});
