/** One server process of the `actions` benchmark. Exits with its parent. */
import { hostEndpoint } from "../../../shared/sdk/endpoint/index.ts";
import { JOBS, echo, jobHandlers } from "../../support/endpoints/jobs-endpoint.ts";
import { connectStoreObserver } from "../../support/spaces/store-observer.ts";
import { serveBareExecutor, serveBareWriter } from "./actions-bare.ts";
import { answerParent } from "../support/child.ts";

type Setup = Readonly<Record<"role" | "state" | "url" | "endpoint" | "text", string>>;

answerParent(async ({ role, state, url, endpoint, text }: Setup) => {
  if (role === "host") {
    const hosted = { endpoint, clusters: [JOBS], handlers: jobHandlers(echo), checkTarget: () => Promise.resolve() };
    await hostEndpoint({ servers: [url], credentials: { kind: "static", text } }, hosted);
    return;
  }
  const { nc } = await connectStoreObserver(state, url);
  await (role === "writer" ? serveBareWriter(nc) : serveBareExecutor(nc));
});
