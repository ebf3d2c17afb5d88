/** Text, names and files as people really type and save them. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import manifest from "../../package.json" with { type: "json" };
import { connect } from "../../shared/sdk/index.ts";
import { cli, textsOf } from "../support/programs/cli.ts";
import { type LocalSpace, startLocalSpace } from "../support/spaces/local-space.ts";

let space: LocalSpace;
let creds: string;

beforeAll(async () => {
  space = await startLocalSpace("--auth", "static");
  creds = join(space.state, "ann.creds");
  await space.json("mint", "--owner", "ann", "--actor", "ann", "--subscribe", ">", "--out", creds);
});
afterAll(() => space.stop());

test.each(["https://hooks.example.com/SECRET", "--url=https://hooks.example.com/SECRET"])(
  "a secret in a wrong argument, as in %s, is not printed",
  async (argument) => {
    const { code, err } = await space.run("notify", "set", argument);
    expect([code, err]).toEqual([2, expect.stringMatching(/too many arguments|unknown option '--url'/)]);
    expect(err).not.toContain("SECRET");
  },
);

const run = (...args: string[]) => space.run(...args, "--creds", creds);
const history = async (channel: string) => textsOf((await run("history", channel, "--json")).items());

test("text that starts with a dash is sent", async () => {
  const texts = ["-Very good", "- first item", "--- summary", "-1 from me", "-h is for help"];
  for (const text of texts) await run("send", "dashes", text);
  expect(await history("dashes")).toEqual(texts);
});

test.each(["-V", "-Very", "--version", "--jsno"])("the word %s in a message is a usage error", async (word) => {
  const { code, err } = await run("send", "general", "try", word);
  expect(code).toBe(2);
  expect(err).toContain("put -- before text");
});

test("-V without arguments prints the version", async () => {
  expect(await run("send", "-V")).toMatchObject({ code: 0, out: `${manifest.version}\n` });
});

test("piped text and a credential file can be UTF-16", async () => {
  const copy = join(space.state, "windows.creds");
  writeFileSync(copy, `\uFEFF${readFileSync(creds, "utf8").replaceAll("\n", "\r\n")}`, "utf16le");
  const input = Buffer.from("\uFEFFcafé\r\n", "utf16le");
  await cli(["send", "piped", "-", "--state", space.state, "--creds", copy], { input });
  expect(await history("piped")).toEqual(["café"]);
});

test("--args names a missing file, and the position of a mistake after a byte order mark", async () => {
  const file = join(space.state, "args.json");
  const call = async () => (await run("call", "com.acme.x", "y", "--args", `@${file}`)).err;
  expect(await call()).toContain(`not-found: ${file} does not exist`);
  writeFileSync(file, '\uFEFF{"a":1,}');
  expect(await call()).toContain("line 1, column 8");
});

test("an activity cut inside an emoji leaves who --json well-formed", async () => {
  const session = await connect({ servers: [space.url], credentials: { kind: "static", file: creds } });
  try {
    session.setPresence({ activity: "done 👍".slice(0, -1) });
    await expect.poll(async () => (await run("who", "--json")).out).toContain('"activity":"done \uFFFD"');
  } finally {
    await session.close();
  }
});

test("a name with no ASCII letter or digit is refused, but its earlier posts stay readable", async () => {
  const attempts = [
    await run("send", "研究", "hello"),
    await run("send", "team.工程", "hello"),
    await space.run("mint", "--owner", "ann", "--actor", "bo", "--subscribe", "研究"),
    await space.run("space", "add", "研究"),
  ];
  for (const { code, err } of attempts) {
    expect(code).not.toBe(0);
    expect(err).toContain('would become "__"');
  }
  await run("send", "__", "earlier");
  expect(await history("研究")).toEqual(["earlier"]);
});
