/** Starts real runners for scripted A2A servers, in one space for the whole test file. */
import { afterAll, beforeAll, onTestFinished } from "vitest";
import type { Session } from "../../../shared/sdk/index.ts";
import { OWNER, type Runners, runnersOf } from "../../support/agents/runners.ts";
import { type TestSpace, startSpace } from "../../support/spaces/space.ts";
import { type Call, startScriptedServer } from "./scripted-server.ts";

export const POLL = { timeout: 30_000 };

export function useScriptedMembers() {
  let space: TestSpace;
  let runners: Runners;
  let count = 0;
  beforeAll(async () => {
    space = await startSpace();
    runners = runnersOf(space, process.env);
  });
  afterAll(async () => {
    await runners.stopAll();
    await space.stop();
  });

  return async (card: object, handle: (call: Call) => unknown, personaFor = (_url: string): object => ({})) => {
    const server = await startScriptedServer(card, handle);
    const role = `agent${(count += 1)}`;
    const persona = { agent: "a2a", command: undefined, url: server.url, role, ...personaFor(server.url) };
    const agent = await runners.start(role, persona);
    const ann: Session = await space.sessions.minted({ owner: OWNER, actor: `ann${count}` });
    onTestFinished(async () => {
      await Promise.all([agent.runner.stop(), ann.close()]).finally(server.stop);
    });
    const send = (text: string, options = {}) => ann.request({ role }, text, options);
    const ask = async (text: string, options = {}) => (await send(text, options)).result();
    return { server, agent, ann, send, ask };
  };
}
