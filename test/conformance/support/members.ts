/** Starts a space in any auth mode, and adds members that use either the SDK or stock nats.js. */
import { retry } from "../../../shared/core/async/retry.ts";
import { startAuthService } from "../../support/identity/auth-service.ts";
import { extend } from "../../support/spaces/fixture.ts";
import { startSpace } from "../../support/spaces/space.ts";
import { bearerLogin, openLogin, staticLogin, stockClient } from "./stock-client.ts";

const LISTS = { subscribe: ["team.>", "general"], publish: ["team.>", "general"] };

export async function startMembers(options) {
  const { auth: mode } = options;
  return extend(await startSpace({ ...options, pinDaemons: options.cluster }), async (space) => {
    const auth = mode === "user" ? await startAuthService(space, { waitMs: 120_000 }) : undefined;
    await space.delivery.ready();
    const owner = (await auth?.signIn("cli"))?.owner;
    const grant = async (actor, { subscribe, publish, role, capabilities }) => {
      const args = { owner, actor, allowSubscribe: subscribe, allowPublish: publish, role, capabilities };
      await space.call("actor-grant", args, { endpoint: "auth", deadlineMs: 45_000 });
    };
    const login = async (actor, more = {}) => {
      if (mode === "open") return openLogin(actor);
      if (mode === "static") return staticLogin((await space.mint({ actor, ...LISTS, ...more })).text);
      await grant(actor, { ...LISTS, ...more });
      return bearerLogin(await auth.signIn(actor));
    };
    /** In a cluster, the daemons use the first server and these clients the last. */
    const connectStock = async (credentials) => {
      // The broker allows two seconds for a login, which a busy machine can miss. A true refusal is repeated.
      const client = await retry({ attempts: 3, retryIf: () => true }, () =>
        stockClient(space.servers.at(-1), credentials),
      );
      space.defer(() => client.nc.close());
      return client;
    };
    const sdkCredentials = async (actor, more) => {
      if (mode === "static") return { kind: "static", text: (await space.mint({ actor, ...LISTS, ...more })).text };
      await grant(actor, { ...LISTS, ...more });
      const idToken = async () => (await auth.post("/dev/token", {})).body.idToken;
      return { kind: "user", space: "main", actor, idToken, exchange: () => auth.exchangeFile() };
    };
    return {
      auth,
      owner: owner ?? "acme",
      sdkCredentials,
      login,
      connectStock,
      stock: async (actor, more) => connectStock(await login(actor, more)),
      sdk: async (actor, more = {}) => {
        if (mode === "static") return space.sessions.minted({ actor, ...LISTS, ...more });
        if (mode === "open") return space.sessions.open(actor, more);
        return space.sessions.own({ credentials: await sdkCredentials(actor, more), ...more });
      },
    };
  });
}
