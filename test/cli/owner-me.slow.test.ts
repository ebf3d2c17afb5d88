/** `--owner me` means the signed-in user. In a space without sign-in, it is an ordinary label. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { startPlane, withDaemons } from "../support/cli.ts";

const ownerOf = ([item]) => item.principal.split(".")[0];
const addAnchor = (plane) =>
  plane.json("anchor", "add", "--key", join(plane.state, "a.key"), "--role", "receipts", "--scope", "*", "--owner=me");

test("with sign-in, --owner me is the signed-in user", async () => {
  const plane = await startPlane(withDaemons("workflow"));
  onTestFinished(plane.stop);
  const assigned = await plane.json("endpoint", "assign", "com.example.a", "--owner", "me");
  const owner = ownerOf(await plane.json("whoami"));
  expect(assigned).toMatchObject([{ owner }]);
  expect(await addAnchor(plane)).toMatchObject([{ owner }]);
  expect(await plane.json("actor", "list", "--owner", "me")).toMatchObject([{ principal: `${owner}.cli` }]);

  const program = join(plane.state, "yearly.js");
  writeFileSync(program, "cotal.output(1);");
  // The workflow host registers a moment after the space is ready.
  await expect.poll(async () => (await plane.run("run", "schedule", "list")).code).toBe(0);
  await plane.json("run", "schedule", "set", program, "--cron", "0 0 1 1 *");
  expect(await plane.json("run", "schedule", "delete", "yearly", "--owner", "me")).toMatchObject([{ deleted: true }]);

  await plane.json("logout");
  const signedOut = await plane.run("endpoint", "assign", "com.example.b", "--owner", "me");
  expect(signedOut.code).not.toBe(0);
  expect(signedOut.err).toContain("you are not signed in");
});

test("without sign-in, me is a label, and is refused where only a user makes sense", async () => {
  const plane = await startPlane("--auth", "static");
  onTestFinished(plane.stop);
  const owner = ownerOf(await plane.json("mint", "--owner", "me", "--actor", "scout"));
  expect(await plane.json("endpoint", "assign", "com.example.a", "--owner", "me")).toMatchObject([{ owner }]);
  expect(await addAnchor(plane)).toMatchObject([{ owner: "me" }]);
  expect((await plane.run("actor", "list", "--owner", "me")).err).toContain("credential files instead of sign-in");
  expect((await plane.run("run", "schedule", "delete", "x", "--owner", "me")).err).toContain("auth mode user");
});
