// A user-owned service that every release from 0.5.0 can host. With `--owner-only`, it refuses the other target modes.
// With `--unattended`, it serves another name without an actor, which needs a release after 0.8.0.
import { appendFileSync } from "node:fs";
import { defineCluster, hostEndpoint, z } from "cotal/endpoint";
import { signedIn } from "cotal/signed-in";

const [server, option] = process.argv.slice(2);
const isUnattended = option === "--unattended";
const plain = { class: "ephemeral", effect: "write", output: z.string() };
const commands = [
  { ...plain, name: "write" },
  { ...plain, name: "poke", modes: ["owner", "child", "ledger"] },
];
const write = async () => {
  appendFileSync("writes", "x");
  return "written";
};
const host = await hostEndpoint(
  { servers: [server], credentials: signedIn({ actor: "notes" }) },
  {
    endpoint: isUnattended ? "com.example.alone" : "com.example.notes",
    clusters: [defineCluster({ urn: "com.example.notes.v1", revision: 1, commands })],
    handlers: { write, poke: async () => "poked" },
    checkTarget: async (_target, _caller, mode) => {
      if (option === "--owner-only" && mode !== "owner") throw new Error(`the mode ${mode} is refused`);
    },
    service: { onProposal: ({ approval }) => console.log(approval), ...(isUnattended && { stateFile: "alone.json" }) },
  },
);
process.once("SIGINT", () => void host.drain());
console.log("ready");
if (isUnattended) console.error((await host.closed)?.message);
