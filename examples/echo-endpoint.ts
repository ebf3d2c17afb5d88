/**
 * A custom endpoint with two typed commands. To run it:
 *     cotal endpoint assign com.example.echo --owner me
 *     cotal actor grant echo --capability serve
 *     node examples/echo-endpoint.ts
 *
 * To use a credentials file instead:
 *     cotal mint --owner acme --actor echo --capability serve --out echo.creds
 *     node examples/echo-endpoint.ts nats://127.0.0.1:4222 echo.creds
 *
 * Any actor with the capability `com.example.echo` can then call it:
 *     cotal call com.example.echo say --args '{"text":"hello"}'
 */
import { AuthzMode, defineCluster, handlersOf, hostEndpoint, z } from "cotal/endpoint";
import { signedIn } from "cotal/signed-in";

const [server = "nats://127.0.0.1:4222", file] = process.argv.slice(2);
const credentials = file === undefined ? signedIn({ actor: "echo" }) : ({ kind: "static", file } as const);

const ECHO = defineCluster({
  urn: "com.example.echo.v1",
  revision: 1,
  commands: [
    {
      name: "say",
      class: "ephemeral",
      effect: "read",
      input: z.strictObject({ text: z.string().max(1000) }),
      output: z.strictObject({ text: z.string(), from: z.string() }),
    },
    {
      name: "note",
      class: "ephemeral",
      effect: "write",
      modes: [AuthzMode.Self],
      input: z.strictObject({ text: z.string().max(1000) }),
      output: z.strictObject({ notes: z.array(z.string()) }),
    },
  ],
});

const notes = new Map<string, string[]>();

const host = await hostEndpoint(
  { servers: [server], credentials },
  {
    endpoint: "com.example.echo",
    clusters: [ECHO],
    handlers: handlersOf(ECHO, {
      say: async ({ text }, { from }) => ({ text, from }),
      note: async ({ text }, { from }) => {
        notes.set(from, [...(notes.get(from) ?? []), text].slice(-100));
        return { notes: notes.get(from) ?? [] };
      },
    }),
  },
);
console.log(`com.example.echo is served as ${host.instanceId}, epoch ${host.epoch}`);
for (const signal of ["SIGINT", "SIGTERM"] as const) process.once(signal, () => void host.drain());
await host.closed;
