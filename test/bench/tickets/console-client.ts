/** Signs in to the console as the operator, and makes the calls with which its pages load. */
import { createInterface } from "node:readline";
import type { Desk } from "./desk.ts";

export type CallConsole = (procedure: string, args?: object) => Promise<Record<string, unknown>>;

export async function openConsole(cleanup: AsyncDisposableStack, desk: Desk): Promise<CallConsole> {
  const command = desk.cotal("console", "--json");
  const exited = command.catch(() => undefined);
  cleanup.defer(async () => {
    command.kill("SIGINT");
    await exited;
  });
  const first = await createInterface(command.stdout)[Symbol.asyncIterator]().next();
  const { origin, hash } = new URL(JSON.parse(first.value).link);
  const post = async (name: string, args: object, more = {}): Promise<Response> => {
    const headers = { origin, "content-type": "application/json", ...more };
    const response = await fetch(`${origin}/api/${name}`, { method: "POST", headers, body: JSON.stringify(args) });
    if (!response.ok) throw new Error(`the console's ${name} has failed: ${await response.text()}`);
    return response;
  };
  const redeemed = await post("redeem", { token: new URLSearchParams(hash.slice(1)).get("link") });
  const login = {
    cookie: redeemed.headers.getSetCookie()[0].split(";")[0],
    "x-console-key": (await redeemed.json()).key,
  };
  return async (procedure, args = {}) => (await (await post(procedure, args, login)).json()).result;
}
