/** The process that answers both sides of `service-call`. */
import { connect } from "@nats-io/transport-node";
import { signedIn } from "../../../shared/local/signed-in.ts";
import { handlersOf, hostEndpoint } from "../../../shared/sdk/endpoint/index.ts";
import { answerParent } from "../support/child.ts";
import { BARE_ONE, BENCH_CLUSTER, COMMAND, ENDPOINT } from "./call-contract.ts";

const [server = "", state = "", bareServer = ""] = process.argv.slice(2);

answerParent(async () => {
  const handlers = handlersOf(BENCH_CLUSTER, { [COMMAND]: async ({ text }) => ({ text }) });
  await hostEndpoint(
    { servers: [server], credentials: signedIn({ actor: "echo", state }) },
    { endpoint: ENDPOINT, clusters: [BENCH_CLUSTER], handlers },
  );
  const nc = await connect({ servers: bareServer });
  nc.subscribe(BARE_ONE, { callback: (_, message) => void message.respond(message.data) });
  await nc.flush();
});
