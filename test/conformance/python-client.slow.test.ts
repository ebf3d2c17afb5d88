/** Runs each command of examples/python-client, which uses only stock nats.py, against the SDK. */
import { spawnSync } from "node:child_process";
import { hash } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { execa } from "execa";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { signedIn } from "../../shared/local/signed-in.ts";
import {
  CotalError,
  type Host,
  defineAction,
  defineCluster,
  handlersOf,
  hostEndpoint,
  z,
} from "../../shared/sdk/endpoint/index.ts";
import type { Session } from "../../shared/sdk/index.ts";
import { connectionOf } from "../../shared/sdk/session/connection-of.ts";
import { STREAMS, sessionEndpoint } from "../delegation/support/session-endpoint.ts";
import { printed } from "../support/harness/printed.ts";
import { type LocalSpace, startLocalSpace } from "../support/spaces/local-space.ts";
import { take } from "../support/spaces/sessions.ts";
import { until } from "../support/until.ts";

/** A Python that has the example's requirements. */
const PYTHON = process.env["NATS_PYTHON_BIN"] ?? "python3";
const hasNats = spawnSync(PYTHON, ["-c", "import nats, nkeys, rfc8785"]).status === 0;
const MAIN = join(import.meta.dirname, "..", "..", "examples", "python-client", "main.py");
const IN_PYTHON = "com.example.python";
const CHANNEL = ["--subscribe", "general", "--publish", "general"];

/** Three chunks. */
const LONG_TEXT = "some text\n".repeat(30_000);

let space: LocalSpace;
let host: Host;
let alice: Session;

const loginOf = (actor: string) => ({ credentials: signedIn({ actor, state: space.state }) });

function startPython(...command: string[]) {
  const flags = ["--server", space.url, "--exchange", join(space.state, "run", "exchange-main.json")];
  const child = execa(PYTHON, ["-B", MAIN, ...flags, ...command], { cwd: space.root, reject: false, stdin: "ignore" });
  onTestFinished(() => void child.kill("SIGKILL"));
  let [output, errors] = ["", ""];
  child.stdout.on("data", (chunk: Buffer) => (output += chunk.toString()));
  child.stderr.on("data", (chunk: Buffer) => (errors += chunk.toString()));
  const lines = (): Record<string, unknown>[] =>
    output
      .split("\n")
      .slice(0, -1)
      .map((line) => JSON.parse(line) as Record<string, unknown>);
  const ended = child.then(({ exitCode: code, stderr }) => {
    printed("python-client", `${output}\n${stderr}`);
    return { code, stderr, lines: lines() };
  });
  return {
    ended,
    lines,
    untilLines: (count: number) => until(`Python prints ${count} lines`, () => lines().length >= count || errors),
    interrupt: () => (child.kill("SIGINT"), ended),
  };
}

const python = (...command: string[]) => startPython(...command).ended;
const success = (...lines: object[]) => ({ code: 0, stderr: "", lines });
const failure = (start: string) => ({ code: 1, stderr: expect.stringMatching(`^${start}`) });

// In CI, a missing nats.py fails the tests.
describe.runIf(hasNats || process.env["CI"] === "true")("the Python client", () => {
  beforeAll(async () => {
    space = await startLocalSpace();
    for (const endpoint of [STREAMS, IN_PYTHON]) await space.json("endpoint", "assign", endpoint, "--owner", "me");
    await space.json("actor", "grant", "streams", "--capability", "serve");
    await space.json("actor", "grant", "alice", ...CHANNEL);
    await space.json("actor", "grant", "python", ...CHANNEL, "--capability", `serve,${STREAMS}`);
    const streams = sessionEndpoint();
    const text = { input: z.string(), output: z.string() };
    const work = defineCluster({
      urn: "com.example.work.v1",
      revision: 1,
      commands: [
        { name: "greet", class: "ephemeral", effect: "read", ...text },
        defineAction({ name: "deploy", ...text }),
      ],
    });
    host = await hostEndpoint(
      { servers: [space.url], ...loginOf("streams") },
      {
        endpoint: STREAMS,
        clusters: [...streams.clusters, work],
        handlers: {
          ...streams.handlers,
          ...handlersOf(work, {
            greet: async (name) => `hello ${name}`,
            deploy: async (version, { progress }) => {
              await progress("built");
              if (version === "broken") throw new CotalError("failed-precondition", "the build is broken");
              return `released ${version}`;
            },
          }),
        },
        onTrouble: () => undefined,
      },
    );
    alice = await space.sessions.own(loginOf("alice"));
  });
  afterAll(async () => {
    await host.drain();
    await space.stop();
  });

  test("sends and receives posts and direct messages, and rejects a forged sender", async () => {
    await alice.listen();
    await alice.join("general");
    const pythonId = `${alice.me.principal.owner}.python`;
    expect(await python("send", "#general", "a post ✓")).toEqual(success({ sent: expect.any(String) }));
    expect(await python("send", `${alice.me.id}x`, "mistyped")).toMatchObject(failure("not-found"));
    expect(await python("send", alice.me.id, "a dm")).toEqual(success({ sent: expect.any(String) }));
    expect(await take(alice, 2)).toEqual(
      expect.arrayContaining([
        expect.objectContaining({ kind: "chat", text: "a post ✓", from: expect.objectContaining({ id: pythonId }) }),
        expect.objectContaining({ kind: "dm", text: "a dm" }),
      ]),
    );

    const receiver = startPython("receive", "general");
    await receiver.untilLines(1);
    const post = await alice.send("general", "from the SDK");
    await receiver.untilLines(2);
    const forged = { id: "forged", ts: 1, space: "main", from: { id: host.session.me.id }, to: pythonId, parts: [] };
    connectionOf(alice).publish(`cotal.main.inst.${pythonId}.${alice.me.id}`, JSON.stringify(forged));
    const dm = await alice.dm(pythonId, "privately");
    await receiver.untilLines(3);
    expect(await receiver.interrupt()).toEqual({
      code: 0,
      stderr: expect.stringContaining("rejected a malformed or forged message"),
      lines: [
        { ready: pythonId },
        { id: post.id, sender: alice.me.id, channel: "general", text: "from the SDK" },
        { id: dm.id, sender: alice.me.id, channel: null, text: "privately" },
      ],
    });
  });

  test("sends a request with a file to a role, streams the answer, and fetches the returned file", async () => {
    await space.json("actor", "grant", "clerk", "--role", "clerks");
    const clerk = await space.sessions.own({ ...loginOf("clerk"), role: "clerks" });
    const hasShownDraft = Promise.withResolvers<void>();
    clerk.onRequest(async ({ text, files: [file], write }) => {
      if (file === undefined) throw new Error(`cannot ${text} nothing`);
      write("Copied 🙂");
      await hasShownDraft.promise;
      return { text: "Copied 🙂 it", files: [{ name: `../${file.name}`, content: await clerk.files.read(file) }] };
    });
    writeFileSync(join(space.root, "notes.txt"), LONG_TEXT);

    const sender = startPython("request", "clerks", "copy", "notes.txt");
    await sender.untilLines(1);
    hasShownDraft.resolve();

    const saved = hash("sha256", LONG_TEXT);
    expect(await sender.ended).toEqual(
      success({ draft: "Copied 🙂" }, { state: "answered", text: "Copied 🙂 it" }, { file: "../notes.txt", saved }),
    );
    expect(readFileSync(join(space.root, saved), "utf8")).toBe(LONG_TEXT);
    expect(await python("request", clerk.me.id, "copy")).toMatchObject({
      ...failure("failed: the request was not answered"),
      lines: [{ state: "failed", text: "cannot copy nothing" }],
    });
  });

  test("answers a request, streams its text and returns its files, but skips a cancelled one", async () => {
    await space.json("actor", "grant", "capitals");
    await space.json("whoami", "--as", "capitals");
    const to = { agent: `${alice.me.principal.owner}.capitals` };
    await (await alice.request(to, "too late")).cancel();
    const files = [
      { name: "long.txt", content: LONG_TEXT },
      { name: "empty.txt", content: "" },
    ];
    const request = await alice.request(to, "hello 🙂", { files, thread: "greetings" });
    const updates = connectionOf(alice).subscribe(`cotal.main.update.${alice.me.id}.${to.agent}`, { max: 1 });
    await connectionOf(alice).flush();

    const server = startPython("--actor", "capitals", "answer");
    const result = await request.result();

    expect(result).toMatchObject({
      state: "answered",
      text: "HELLO 🙂",
      agent: to.agent,
      files: files.map(({ name }) => ({ name })),
    });
    const contents = await Promise.all(result.files.map((file) => alice.files.read(file)));
    expect(contents.map((bytes) => Buffer.from(bytes).toString())).toEqual([LONG_TEXT.toUpperCase(), ""]);
    expect((await Array.fromAsync(updates)).map((update) => update.json())).toEqual([
      { kind: "text", id: request.id, draft: expect.any(String), offset: 0, text: "HELLO 🙂" },
    ]);
    const missing = {
      kind: "artifact",
      name: "a",
      mediaType: "text/plain",
      digest: `sha256:${"0".repeat(64)}`,
      size: 1,
    } as const;
    expect(await (await alice.request(to, [missing])).result()).toMatchObject({
      state: "failed",
      text: expect.stringMatching(/^not-found/),
    });
    expect(await server.interrupt()).toMatchObject({ code: 0 });
  });

  test("calls a command, and follows an action to its result or failure", async () => {
    expect(await python("call", STREAMS, "greet", '"Ada"')).toEqual(success({ result: "hello Ada" }));
    expect(await python("submit", STREAMS, "deploy", '"1.2"')).toEqual(
      success({ progress: "built" }, { result: "released 1.2" }),
    );
    expect(await python("submit", STREAMS, "deploy", '"broken"')).toMatchObject(failure("failed-precondition: the"));
    expect(await python("submit", STREAMS, "deploy", "5")).toMatchObject(failure("bad-request"));
  });

  test("serves a command", async () => {
    const server = startPython("serve", IN_PYTHON);
    await server.untilLines(1);
    await space.json("actor", "grant", "caller", "--capability", IN_PYTHON);
    const caller = await space.sessions.own(loginOf("caller"));
    expect(await caller.endpoints.call(IN_PYTHON, "upper", "a call")).toMatchObject({ data: "A CALL" });
    expect(await python("--actor", "caller", "call", IN_PYTHON, "upper", "5")).toMatchObject(failure("bad-request"));
    expect(await server.interrupt()).toEqual(success({ ready: IN_PYTHON }));
  });

  test("tells a handler whom a call is for, and refuses a reference to ended work", async () => {
    const server = startPython("serve", IN_PYTHON);
    await server.untilLines(1);
    await space.json("actor", "grant", "desk", "--capability", IN_PYTHON);
    const desk = await space.sessions.own(loginOf("desk"));
    let madeFor;
    desk.onRequest(async (request) => {
      ({ madeFor } = request);
      return String((await request.call(IN_PYTHON, "whoami", undefined)).data);
    });
    expect(await (await alice.request({ agent: desk.me.id }, "who?")).result()).toMatchObject({ text: alice.me.id });

    const whoami = (options = {}) => desk.endpoints.call(IN_PYTHON, "whoami", undefined, options);
    expect(await whoami()).toMatchObject({ data: desk.me.id });
    await expect(whoami({ madeFor })).rejects.toMatchObject({ code: "failed-precondition", outcome: "not-executed" });
    await expect(whoami({ madeFor: { id: alice.me.id } })).rejects.toMatchObject({ code: "bad-request" });
    expect(await server.interrupt()).toEqual(success({ ready: IN_PYTHON }));
  });

  test("serves a user-owned service, and refuses a removed caller whose connection is still open", async () => {
    const endpoint = "com.example.owned";
    await space.json("endpoint", "assign", endpoint, "--owner", "me");
    const server = startPython("--actor", "owned", "service", endpoint);
    await server.untilLines(1);
    await space.json("approve", String(server.lines()[0]?.["approval"]));
    await server.untilLines(2);
    await space.json("whoami", "--as", "guest");
    await space.json("service", "allow", endpoint, "guest");
    await space.json("actor", "grant", "granted", "--capability", endpoint);
    const [guest, granted] = [await space.sessions.own(loginOf("guest")), await space.sessions.own(loginOf("granted"))];
    expect(await guest.endpoints.call(endpoint, "upper", "allowed")).toMatchObject({ data: "ALLOWED" });

    await space.json("service", "disallow", endpoint, "guest");

    await expect(guest.endpoints.call(endpoint, "upper", "removed")).rejects.toMatchObject({
      code: "permission-denied",
      message: `you may not call ${endpoint} upper`,
    });
    expect(await granted.endpoints.call(endpoint, "upper", "granted")).toMatchObject({ data: "GRANTED" });
    expect(await server.interrupt()).toMatchObject({ code: 0, stderr: "" });
  });

  test("W136H.07 opens a session, keeps within its window, and reports the endpoint's failure", async () => {
    const numbers = Array.from({ length: 100 }, (_, index) => index + 1);
    const from = `${alice.me.principal.owner}.python`;
    expect(await python("session", STREAMS, "echo", "{}", ...numbers.map(String))).toEqual(
      success(...numbers.map((number) => ({ message: { from, message: String(number) } }))),
    );
    expect(await python("session", STREAMS, "count", '{"to":100}')).toEqual(
      success(...numbers.map((message) => ({ message }))),
    );
    expect(await python("session", STREAMS, "fail", "{}")).toMatchObject({
      ...failure("internal: fail had an unexpected error"),
      lines: [{ message: "started" }],
    });
  });
});
