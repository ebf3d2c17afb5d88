import { randomBytes } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { signedIn } from "../../shared/local/signed-in.ts";
import { withDaemons } from "../support/programs/cli.ts";
import { type LocalSpace, createLocalSpace } from "../support/spaces/local-space.ts";

const bytes = randomBytes(300_000);
let space: LocalSpace;
let source: string;

const open = (actor: string, at = space) => at.sessions.own({ credentials: signedIn({ actor, state: at.state }) });
const receive = (directory: string, count = 1, at = space) =>
  at.run("tail", "--dm", "--count", String(count), "--save", directory, "--as", "bob", "--json");

beforeAll(async () => {
  space = await createLocalSpace();
  await space.up([withDaemons()], { COTAL_DELIVERY_FILE_QUOTA_MIB: "4" });
  source = join(space.root, "report.pdf");
  writeFileSync(source, bytes);
  await (await open("bob")).drain();
});
afterAll(() => space.stop());

test("tail leaves a message unread if it cannot write, and continues after a file that is not available", async () => {
  const missing = {
    kind: "artifact",
    name: "gone",
    mediaType: "",
    digest: `sha256:${"0".repeat(64)}`,
    size: 1,
  } as const;
  await (await open("alice")).dm("bob", [missing]);
  await space.json("dm", "bob", "Here", "--file", source, "--as", "alice");
  const refused = await receive(join(source, "below-a-file"));
  expect(refused.out + refused.err).toContain("cannot save a file in");

  const path = join(space.root, "saved", "report.pdf");
  const { code, items } = await receive(join(space.root, "saved"), 2);
  expect(code).toBe(1);
  const files = items().flatMap((item) => item["files"] ?? []);
  expect(files).toContainEqual(
    expect.objectContaining({ name: "gone", error: expect.objectContaining({ code: "not-found" }) }),
  );
  expect(files).toContainEqual(expect.objectContaining({ path }));
  expect(readFileSync(path).equals(bytes)).toBe(true);
});

test("nothing is posted if a file cannot be read", async () => {
  const { code, err } = await space.run("send", "general", "Lost", "--file", `${source}.missing`);
  expect([code === 0, err]).toEqual([false, expect.stringContaining("no such file")]);
  await space.json("send", "general", "Found", "--file", source);
  expect(await space.json("history", "general")).toMatchObject([
    { parts: [{ text: "Found" }, { mediaType: "application/pdf" }] },
  ]);
});

test("an actor that may no longer read a channel cannot read its files", async () => {
  const part = await (
    await open("alice")
  ).files.upload(bytes.subarray(0, 9), { name: "a", to: { kind: "chat", channel: "general" } });
  const carol = await open("carol");
  expect(await carol.files.read(part)).toHaveLength(9);
  await space.json("actor", "grant", "carol", "--subscribe", "other");
  await expect(carol.files.read(part)).rejects.toMatchObject({ code: "not-found" });
});

test("after a restore, the same actors can read a file", async () => {
  const alice = await open("alice");
  const part = await alice.files.upload(randomBytes(300_000), { name: "private.bin", to: { kind: "dm", to: "bob" } });
  await alice.dm("bob", [part]);
  const backup = join(space.root, "backup");
  await space.json("backup", "main", backup);
  const restored = await createLocalSpace();
  onTestFinished(() => restored.stop());
  await restored.up([withDaemons(), "--space", "other"]);
  await restored.json("restore", backup);
  const directory = join(restored.root, "saved");
  expect((await receive(directory, 1, restored)).code).toBe(0);
  expect(readFileSync(join(directory, "private.bin"))).toHaveLength(part.size);
  expect(await (await open("alice", restored)).files.read(part)).toHaveLength(part.size);
  await expect((await open("eve", restored)).files.read(part)).rejects.toMatchObject({ code: "not-found" });
});

test("the doctor warns when an owner's quota is used up", async () => {
  const findings = async () =>
    (await space.run("doctor", "--json")).items().filter((item) => item["check"] === "files");
  expect(await findings()).toEqual([]);
  const alice = await open("alice");
  const fill = async (): Promise<never> => {
    for (;;) await alice.files.upload(new Uint8Array(1), { name: "a", to: { kind: "dm", to: "bob" } });
  };
  await expect(fill()).rejects.toMatchObject({ code: "resource-exhausted" });
  expect(await findings()).toMatchObject([{ level: "warning", message: expect.stringContaining("4 of 4 MiB") }]);
});

test("cotal up remembers the settings for files, unless they are invalid", async () => {
  const send = () => space.run("dm", "bob", "Here", "--file", source, "--as", "alice");
  await space.json("down");
  await space.up([withDaemons()], { COTAL_DELIVERY_FILE_QUOTA_MIB: "0" });
  await space.json("down");
  await expect(space.up([withDaemons()], { COTAL_DELIVERY_FILE_QUOTA_MIB: "lots" })).rejects.toThrow(/QUOTA_MIB/);
  await space.up([withDaemons()]);
  expect((await send()).err).toContain("raise COTAL_DELIVERY_FILE_QUOTA_MIB");
  await space.json("down");
  await space.up([withDaemons()], { COTAL_DELIVERY_FILE_QUOTA_MIB: "100" });
  expect((await send()).code).toBe(0);
}, 240_000);
