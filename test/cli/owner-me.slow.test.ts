/** `--owner me` means the signed-in user. In a space without sign-in, it is an ordinary label. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { withDaemons } from "../support/programs/cli.ts";
import { startLocalSpace } from "../support/spaces/local-space.ts";

const ownerOf = ([item]) => item.principal.split(".")[0];
const addAnchor = (space) =>
  space.json("anchor", "add", "--key", join(space.state, "a.key"), "--role", "receipts", "--scope", "*", "--owner=me");

test("with sign-in, --owner me is the signed-in user", async () => {
  const space = await startLocalSpace(withDaemons("workflow"));
  onTestFinished(space.stop);
  const assigned = await space.json("endpoint", "assign", "com.example.a", "--owner", "me");
  const owner = ownerOf(await space.json("whoami"));
  expect(assigned).toMatchObject([{ owner }]);
  expect(await addAnchor(space)).toMatchObject([{ owner }]);
  expect(await space.json("actor", "list", "--owner", "me")).toMatchObject([{ principal: `${owner}.cli` }]);

  const program = join(space.state, "yearly.js");
  writeFileSync(program, "cotal.output(1);");
  // The workflow host registers a moment after the space is ready.
  await expect.poll(async () => (await space.run("run", "schedule", "list")).code).toBe(0);
  await space.json("run", "schedule", "set", program, "--cron", "0 0 1 1 *");
  expect(await space.json("run", "schedule", "delete", "yearly", "--owner", "me")).toMatchObject([{ deleted: true }]);

  await space.json("logout");
  const signedOut = await space.run("endpoint", "assign", "com.example.b", "--owner", "me");
  expect(signedOut.code).not.toBe(0);
  expect(signedOut.err).toContain("you are not signed in");
});

test("without sign-in, me is a label, and is refused where only a user makes sense", async () => {
  const space = await startLocalSpace("--auth", "static");
  onTestFinished(space.stop);
  const owner = ownerOf(await space.json("mint", "--owner", "me", "--actor", "scout"));
  expect(await space.json("endpoint", "assign", "com.example.a", "--owner", "me")).toMatchObject([{ owner }]);
  expect(await addAnchor(space)).toMatchObject([{ owner: "me" }]);
  expect((await space.run("actor", "list", "--owner", "me")).err).toContain("credential files instead of sign-in");
  expect((await space.run("run", "schedule", "delete", "x", "--owner", "me")).err).toContain("instead of sign-in");
});
