/** A state directory and a backup written by the first release open in this version, and its clients still work. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { execa } from "execa";
import { expect, test } from "vitest";
import { textsOf } from "../support/cli.ts";
import { CHECKOUT, type Cli, RELEASE, cliAt, extractRelease, hasRelease, scratchDirectory } from "./release.ts";

/** Reads and acknowledges bob's next messages. */
async function receive(cli: Cli, count: number) {
  const items = await cli.json("tail", "--as", "bob", "--count", String(count), "--timeout", "60");
  return textsOf(items.filter(({ parts }) => parts !== undefined)).sort();
}

/** Leaves bob with a durable membership, one acknowledged message and two unread ones. Returns his principal. */
async function populate(cli: Cli) {
  await cli.json("channel", "set", "general", "--description", "written by the release", "--replay", "off");
  const [bob] = await cli.json("whoami", "--as", "bob");
  const principal = String(bob?.["principal"]);
  await cli.json("dm", principal, "already read", "--as", "alice");
  expect(await receive(cli, 1)).toEqual(["already read"]);
  await cli.json("send", "general", "unread post", "--as", "alice");
  await cli.json("dm", principal, "unread dm", "--as", "alice");
  return principal;
}

async function expectComplete(cli: Cli, principal: string) {
  expect(await cli.json("whoami", "--as", "bob")).toMatchObject([{ principal }]);
  expect(JSON.stringify(await cli.json("channels", "--as", "bob"))).toContain("written by the release");
  await cli.json("send", "general", "new post", "--as", "alice");
  expect(textsOf(await cli.json("history", "general", "--as", "bob"))).toEqual(["unread post", "new post"]);
  expect(await receive(cli, 3)).toEqual(["new post", "unread dm", "unread post"]);
  expect(await cli.run("doctor")).toMatchObject({ exitCode: 0 });
}

/** Actions need account exports that the release did not create. */
async function expectActionRuns(cli: Cli, state: string, server: string, principal: string) {
  await cli.json("endpoint", "assign", "com.example.builder", "--owner", principal.split(".")[0] ?? "");
  await cli.json("actor", "grant", "builder", "--capability", "serve,com.example.builder");
  const cwd = scratchDirectory();
  // This file tells the program not to kill itself.
  writeFileSync(join(cwd, "killed"), "");
  const program = join(CHECKOUT, "test", "package", "consumer", "action.mjs");
  const { stdout } = await execa(process.execPath, [program, server], {
    cwd,
    env: { COTAL_STATE: state },
    timeout: 90_000,
  });
  expect(stdout).toContain("built");
}

test.runIf(hasRelease).each(["user", "static"])(
  `a state directory, a backup and a client of ${RELEASE} work with this version (%s auth)`,
  async (auth) => {
    const directory = scratchDirectory();
    const [state, backup] = [join(directory, "state"), join(directory, "backup")];
    const released = cliAt(await extractRelease(), state);
    await released.up("--auth", auth);
    const bob = await populate(released);
    await released.json("backup", "main", backup);
    await released.json("down");

    const upgraded = cliAt(CHECKOUT, state);
    const server = await upgraded.up();
    await expectComplete(upgraded, bob);
    expect(await upgraded.json("serving", "publish", "jobs", "com.example.jobs")).toMatchObject([{ revision: 1 }]);
    await released.json("dm", bob, "from an old client", "--as", "alice");
    await upgraded.json("dm", bob, "to an old client", "--as", "alice");
    expect(await receive(released, 2)).toEqual(["from an old client", "to an old client"]);
    if (auth === "user") await expectActionRuns(upgraded, state, server, bob);
    await upgraded.json("down");

    const restored = cliAt(CHECKOUT, join(directory, "restored"));
    await restored.json("restore", backup);
    await restored.up();
    await expectComplete(restored, bob);
  },
  300_000,
);
