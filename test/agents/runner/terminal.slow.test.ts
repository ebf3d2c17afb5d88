/** Terminal agents that ask questions or read slowly, with real runners and shell programs. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, test } from "vitest";
import { readOptional } from "../../../services/manager/runner/files.ts";
import { openStore } from "../../../services/manager/runner/store.ts";
import { pause } from "../../../shared/core/async/wait.ts";
import type { Persona } from "../../../shared/agents/files/persona.ts";
import type { Session } from "../../../shared/sdk/index.ts";
import { OWNER, type Runners, runnersOf } from "../../support/agents/runners.ts";
import type { Sessions } from "../../support/spaces/sessions.ts";
import { type TestSpace, startSpace } from "../../support/spaces/space.ts";
import { until } from "../../support/until.ts";

const QUIET_MS = 500;
/** Records each line that the program reads. */
const READ_LINES = 'while printf "> "; read -r line; do printf "line:%s\\n" "$line" >>"$0"; done';
const ASK = 'printf "Run this? [Y/n] "; read -r answer; echo "answer:$answer" >>"$0"';

let space: TestSpace;
let sessions: Sessions;
let runners: Runners;
let sender: Session;
const root = mkdtempSync(join(tmpdir(), "cotal-terminal-"));

beforeAll(async () => {
  space = await startSpace();
  sessions = space.sessions;
  runners = runnersOf(space);
  sender = await sessions.minted({ owner: OWNER, actor: "sender", subscribe: [], publish: [] });
});
afterAll(async () => {
  await runners.stopAll();
  await space.stop();
  rmSync(root, { recursive: true });
});

async function start(name: string, script: string, persona: Partial<Persona> = {}) {
  const file = join(root, name);
  const command = ["bash", "-c", script, file];
  const agent = await runners.start(name, { agent: "terminal", command, ...persona }, { quietMs: QUIET_MS });
  const read = (): string[] => readOptional(file).split("\n").filter(Boolean);
  return Object.assign(agent, {
    read,
    press: (data: string) => agent.runner.call("input", { from: sender.me.id, data }),
    waits: (why: string) =>
      until(`${name} waits`, () => {
        const { state, reason = "" } = agent.runner.status();
        return (state === "waiting" && reason.includes(why) && reason.includes(`cotal attach ${name}`)) || state;
      }),
    hasRead: async (count: number): Promise<string[]> => {
      await until(`${name} has read ${count} lines`, () => read().length >= count);
      await until(`${name} is idle`, () => agent.runner.status().state === "idle");
      return read();
    },
  });
}

const HELLO = /^line:New message for you: \{[^{]*"text":"hello"\}$/;

describe.concurrent("a terminal agent", () => {
  test.for([
    ["same_line", ASK, "n"],
    ["next_line", ASK.replace("printf", "echo"), ""],
  ] as const)("gets a message only after a person has answered: %s", async ([name, ask, answer], { expect }) => {
    const agent = await start(name, `${ask}; ${READ_LINES.replace('printf "> "; ', "")}`);
    await agent.waits("Run this?");
    await sender.dm(agent.id, "hello");
    await until("the message is queued", () => openStore(agent.dir).state.unread.length === 1);
    await agent.press(answer);
    await pause(3 * QUIET_MS, undefined);
    await agent.waits("Run this?");
    expect([agent.read(), openStore(agent.dir).state.failures]).toEqual([[], []]);
    await agent.press("\r");
    expect(await agent.hasRead(2)).toEqual([`answer:${answer}`, expect.stringMatching(HELLO)]);
  });

  test("gets no Enter if a question appears after the text", async ({ expect }) => {
    // Asks as soon as the first character arrives.
    const agent = await start("late", `printf "> "; read -rn1; read -rt0.05; ${ASK}; ${READ_LINES}`);
    await sender.dm(agent.id, "hello");
    await agent.waits("Run this?");
    await pause(2 * QUIET_MS, undefined);
    expect(agent.read()).toEqual([]);
    await agent.press("n\r");
    expect(await agent.hasRead(2)).toEqual(["answer:n", expect.stringMatching(HELLO)]);
  });

  test("does not finish or time out a workflow's turn while a question is open", async ({ expect }) => {
    const agent = await start("flow", `printf "> "; read -r; ${ASK}; ${READ_LINES}`, { turnTimeout: 6000 });
    const result = agent.runner.call("turn", { id: "1", from: sender.me.id, prompt: "deploy" });
    await agent.waits("Run this?");
    expect(await Promise.race([result, pause(7000, undefined)])).toBeUndefined();
    await agent.press("y\r");
    expect(await result).toMatchObject({ status: "done" });
    expect(agent.read()).toEqual(["answer:y"]);
  });

  test("keeps a person's half-typed line apart from a message, also if a turn is cancelled", async ({ expect }) => {
    const agent = await start("shared", READ_LINES);
    await agent.press("half");
    const result = agent.runner.call("turn", { id: "1", from: sender.me.id, prompt: "never typed" });
    await agent.waits("half-typed");
    await agent.runner.call("cancelTurn", { id: "1" });
    expect(await result).toMatchObject({ status: "cancelled" });
    await sender.dm(agent.id, "hello");
    await until("the message has a turn", () => agent.log().includes("hello"));
    await agent.waits("half-typed");
    await agent.press(" and the rest\r");
    expect(await agent.hasRead(2)).toEqual(["line:half and the rest", expect.stringMatching(HELLO)]);
  });

  test("that reads slowly finds each long message once, also after a restart", async ({ expect }) => {
    const agent = await start("slow", READ_LINES);
    const texts = ["a", "b", "c"].map((letter) => letter.repeat(2000));
    for (const text of texts.slice(0, 2)) await sender.dm(agent.id, text);
    await agent.hasRead(2);
    await agent.runner.stop();
    await agent.restart();
    await sender.dm(agent.id, texts[2] ?? "");
    const files = (await agent.hasRead(3)).map((line) => JSON.parse(line.slice(line.indexOf('"'))) as string);
    expect(files.map((file) => /"text":"(\w+)"/.exec(readOptional(file))?.[1])).toEqual(texts);
  });
});
