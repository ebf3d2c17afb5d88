/** Everyday clients that exchange messages. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { Client } from "@modelcontextprotocol/client";
import { StdioClientTransport } from "@modelcontextprotocol/client/stdio";
import type { Session } from "../../../../shared/sdk/index.ts";
import { programFile } from "../../../support/programs/programs.ts";
import { until } from "../../../support/until.ts";
import {
  ANSWER_LIMIT_MS,
  type Request,
  type User,
  cotal,
  openSession,
  placeOf,
  startCotal,
  startExample,
} from "./user.ts";

const addressOf = ({ me }: Session, actor: string): string => `${me.principal.owner}.${actor}`;

/** Reads the inbox with the manual's loop. Returns a function that waits for a message which contains an id. */
export function readInbox(user: User, session: Session): Request {
  const texts: string[] = [];
  const read = async (): Promise<void> => {
    for await (const item of session.inbox()) texts.push(item.text);
  };
  read().catch((error) => user.fail(`the inbox of ${session.me.name} threw: ${error}`));
  return (id) => until(`${id} is answered`, () => texts.some((text) => text.includes(id)), ANSWER_LIMIT_MS);
}

export async function echoAgent(user: User): Promise<Request> {
  await startExample(user, "teams/sdk.md", "echo.mjs");
  const session = await openSession(user, "alice");
  const untilAnswered = readInbox(user, session);
  return async (id) => {
    await session.send("general", id);
    await untilAnswered(id);
    await session.history("general", { limit: 1 });
    await session.roster();
  };
}

export async function tail(user: User): Promise<Request> {
  const session = await openSession(user, "reporter");
  const running = startCotal(user, "tail", "--as", "reader", "--channel", "news");
  user.defer(() => running.process.kill("SIGKILL"));
  void running.ended.then(({ err }) => user.fail(`cotal tail exited: ${err}`));
  await running.waitForOutput('"kind":"joined"');
  return async (id) => {
    await session.send("news", id);
    await until(`${id} is shown`, () => running.out().includes(id) || running.err(), ANSWER_LIMIT_MS);
  };
}

export async function mcp(user: User): Promise<Request> {
  const session = await openSession(user, "colleague");
  const untilAnswered = readInbox(user, session);
  const client = new Client({ name: "test", version: "1" });
  const args = [programFile("cli/main"), "mcp", "--as", "assistant", ...placeOf(user)];
  await client.connect(new StdioClientTransport({ command: process.execPath, args, stderr: "ignore" }));
  user.defer(() => client.close());
  const use = async (tool: string, input: Record<string, unknown>): Promise<string> => {
    const { content, isError } = await client.callTool({ name: `cotal_${tool}`, arguments: input });
    if (isError) throw new Error(`cotal_${tool} failed: ${JSON.stringify(content)}`);
    return JSON.stringify(content);
  };
  await use("inbox", {});
  return async (id) => {
    await session.dm(addressOf(session, "assistant"), id);
    await until(`${id} is read`, async () => (await use("inbox", { waitSeconds: 10 })).includes(id), ANSWER_LIMIT_MS);
    await use("dm", { to: session.me.id, text: id });
    await untilAnswered(id);
  };
}

export async function team(user: User): Promise<Request> {
  const file = join(user.directory, "cotal.yaml");
  const helper = { agent: "scripted", instructions: "Help." };
  writeFileSync(file, JSON.stringify({ apiVersion: "cotal/v1", kind: "Mesh", agents: { helper } }));
  await cotal(user, "team", "up", file);
  const session = await openSession(user, "lead");
  const untilAnswered = readInbox(user, session);
  return async (id) => {
    await session.dm(addressOf(session, "helper"), id);
    await untilAnswered(id);
  };
}
