/** Attaches to real agents with the SDK, and with the CLI in a pseudo-terminal. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { spawn } from "@lydell/node-pty";
import xterm from "@xterm/headless";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { signedIn } from "../../shared/local/signed-in.ts";
import { openConnection } from "../../shared/core/broker/connection/connect.ts";
import { type AttachEvent, type Attachment, attach } from "../../exports/source/agents.ts";
import { connect } from "../../shared/sdk/index.ts";
import { addBuiltinEndpoint } from "../../shared/endpoints/client/builtin-digests.ts";
import { delegatedLogin } from "../../shared/delegation/client/broker-address.ts";
import { FrameStream } from "../../shared/delegation/client/frame-stream.ts";
import { ATTACH_CLUSTER, AttachAnswer } from "../../shared/agents/contract/attach.ts";
import { DELEGATION_CLUSTER } from "../../shared/delegation/contract/commands.ts";
import { AgentFrame } from "../../shared/delegation/contract/sessions.ts";
import { newKey } from "../../shared/core/keys/keys.ts";
import { type ManagedSpace, sigkill, startManagedSpace } from "../support/spaces/managed-space.ts";
import { type Probe, createProber } from "../support/broker/probe.ts";
import { programFile } from "../support/programs/programs.ts";
import { startLink } from "../support/broker/tcp-link.ts";
import { until } from "../support/until.ts";

const DENIED = { code: "permission-denied" };
const WAIT_MS = 80_000;
let space: ManagedSpace;

beforeAll(async () => {
  space = await startManagedSpace();
  space.writePersona("shell", "agent: terminal", "command: [/bin/sh]");
  await Promise.all(["shell", "helper"].map((persona) => space.agents.spawn({ persona })));
});
afterAll(() => space.stop());

function emulator() {
  const terminal = new xterm.Terminal({ cols: 100, rows: 30, allowProposedApi: true });
  const text = (): string => {
    const { active } = terminal.buffer;
    return Array.from({ length: terminal.rows }, (_, row) =>
      active.getLine(active.baseY + row)?.translateToString(true),
    ).join("\n");
  };
  return {
    terminal,
    text,
    shows: (wanted: string) => until(`the screen shows ${wanted}`, () => text().includes(wanted) || text(), WAIT_MS),
  };
}

/** Reads an attachment's events in the background. */
function view(attachment: Attachment) {
  const { terminal, ...screen } = emulator();
  const events: AttachEvent[] = [];
  onTestFinished(attachment.close);
  const read = async (): Promise<AttachEvent | undefined> => {
    for await (const event of attachment.events) {
      if (event.type === "output") await new Promise<void>((resolve) => terminal.write(event.data, resolve));
      else events.push(event);
      if (event.type !== "screen") continue;
      terminal.reset();
      terminal.resize(event.cols, event.rows);
    }
    return events.at(-1);
  };
  const receives = (text: string) =>
    until(`an event has ${text}`, () => JSON.stringify(events).includes(text) || JSON.stringify(events), WAIT_MS);
  return { ...attachment, ...screen, events, receives, ended: read() };
}

function cotalAttach(...args: string[]) {
  const screen = emulator();
  const pty = spawn(process.execPath, [programFile("cli/main"), "attach", ...args, "--state", space.state], {
    cols: 100,
    rows: 30,
  });
  let exitCode: number | undefined;
  pty.onData((data) => screen.terminal.write(data));
  pty.onExit((exit) => ({ exitCode } = exit));
  onTestFinished(() => {
    if (exitCode === undefined) pty.kill("SIGKILL");
  });
  const exited = async (): Promise<number | undefined> => {
    await until("cotal attach exits", () => exitCode !== undefined || screen.text());
    return exitCode;
  };
  return { ...screen, pty, exited };
}

test("PC.08 cotal attach replays the screen, passes keys and its size, reconnects, and detaches during an outage", async () => {
  const other = view(await attach(space.session, "shell"));
  other.write("echo früher-$((6*7))\r");
  await other.shows("früher-42");
  const link = await startLink(space.port);
  const cli = cotalAttach("shell", "--server", link.url);
  await cli.shows("früher-42");
  cli.pty.write("stty size\r");
  await Promise.all([cli.shows("30 100"), other.shows("30 100")]);
  cli.pty.resize(90, 25);
  await other.receives('"cols":90,"rows":25');

  link.cut();
  other.write("printf '\\033[?2004h'; echo missed-$((1+1))\r");
  await cli.shows("missed-2");
  expect(cli.terminal.modes.bracketedPasteMode).toBe(true);
  link.stall();
  cli.pty.write("\x1d");
  expect(await cli.exited()).toBe(0);
  await cli.shows("Detached from shell: the agent keeps running.");
  expect(cli.terminal.modes.bracketedPasteMode).toBe(false);
});

test("cotal attach shows an ACP agent's transcript and sends each line as a prompt", async () => {
  const cli = cotalAttach("helper");
  await cli.shows("\n>");
  cli.pty.write("work 0\rhalf a li");
  await cli.shows("I pretended to work for 0 s.");
  await cli.shows("> half a li");
  cli.pty.write("\x1d");
  expect(await cli.exited()).toBe(0);
});

test("PC.08 W136H.11 a viewer that does not read delays nobody, and gets a count and the current screen", async () => {
  const stalled = await attach(space.session, "shell");
  const reader = view(await attach(space.session, "shell"));
  stalled.write(`yes ${"x".repeat(80)} | head -n 25000; touch flooded; echo end-$((2+3))\r`);
  await reader.shows("end-5");
  expect(existsSync(join(space.workspace, "flooded"))).toBe(true);
  const late = view(stalled);
  await late.shows("end-5");
  await until("both screens are equal", () => late.text() === reader.text());
  expect(late.events.map(({ type }) => type).slice(-2)).toEqual(["dropped", "screen"]);
  expect(() => late.write("x".repeat(5_000_000))).toThrow("too much input is pending");
});

test("only the owner with approve, or an admin, may attach, and losing the capability ends the session", async () => {
  const agent = await space.agents.get("helper");
  await space.json("actor", "grant", "spawner", "--capability", "spawn");
  const spawner = await space.openSession(signedIn({ actor: "spawner", state: space.state }));
  await expect(attach(spawner, agent)).rejects.toMatchObject(DENIED);
  await expect(attach(await space.openStranger("eve", "spawn,approve"), agent)).rejects.toMatchObject(DENIED);
  await expect(attach(space.session, "nobody")).rejects.toMatchObject({ code: "not-found" });

  const admin = await space.openStranger("root", "admin");
  const viewer = view(await attach(admin, agent));
  viewer.prompt("hello");
  await viewer.receives('"rejected"');
  await space.json("actor", "grant", admin.me.id, "--capability", "approve");
  expect(await viewer.ended).toMatchObject({ type: "end", reason: "disconnected" });
});

test("W136H.07 W136H.10 a session's credential reaches only its two subjects, until a party closes the session", async () => {
  const { session } = space;
  addBuiltinEndpoint("manager", ATTACH_CLUSTER);
  addBuiltinEndpoint("auth", DELEGATION_CLUSTER);
  const stranger = await space.openStranger("mallory", "approve");
  const key = newKey("user");
  const { grant, sentinel } = AttachAnswer.parse(
    (await session.call("manager", "attach", { agent: { name: "helper" }, userKey: key.publicKey })).data,
  );
  const { subjects, sessionId } = grant;
  const once = { servers: [space.url], reconnect: { kind: "single", attempts: 1 } } as const;
  const open = (signer = key) => openConnection({ ...once, ...delegatedLogin(session.me.uid, signer, sentinel) });
  const connection = await open();
  // Its heartbeats keep the manager from closing the session.
  const stream = new FrameStream({
    connection,
    window: grant.window,
    sendOn: subjects.in,
    receiveOn: subjects.out,
    incoming: AgentFrame,
  });
  const credentials = {
    ...signedIn({ actor: "cli", state: space.state }),
    asks: { view: "session-caller", sessionGrant: grant },
  } as const;
  const exchanged = await connect({ ...once, credentials, presence: false });
  const forbidden: Probe[] = [
    { op: "pub", subject: subjects.out },
    { op: "sub", subject: subjects.in },
    { op: "sub", subject: subjects.out.replace(sessionId, "*") },
  ];
  expect(
    await createProber(connection.nc).refused([
      { op: "pub", subject: subjects.in },
      { op: "sub", subject: subjects.out },
      ...forbidden,
    ]),
  ).toEqual(forbidden);
  await expect(stranger.call("auth", "session-close", { sessionId })).rejects.toMatchObject(DENIED);
  await expect(open(newKey("user"))).rejects.toMatchObject({ code: "unauthenticated" });

  await session.call("auth", "session-close", { sessionId });
  await Promise.all([stream.closed, exchanged.closed]);
  await expect(open()).rejects.toMatchObject({ code: "unauthenticated" });
});

test("W136H.12 viewers continue after their manager is killed, and are told why an agent ended", async () => {
  const [shell, helper] = [view(await attach(space.session, "shell")), view(await attach(space.session, "helper"))];
  helper.prompt("before");
  await helper.receives('You said: \\"before');
  sigkill(space.pid("manager"));
  await Promise.all([shell.receives("reconnected"), helper.receives("reconnected")]);
  helper.prompt("after");
  await helper.receives('You said: \\"after');
  const sequences = helper.events.flatMap((event) => (event.type === "entry" ? event.entry.seq : []));
  expect(sequences).toEqual(sequences.map((_, index) => (sequences[0] ?? 0) + index));

  shell.write("exit 0\r");
  await space.agents.despawn("helper");
  expect(await shell.ended).toEqual({ type: "end", reason: "process-exit" });
  expect(await helper.ended).toEqual({ type: "end", reason: "target-despawn" });
});
