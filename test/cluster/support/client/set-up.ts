/** The operator's set-up of the space: actors, the endpoint's name and the Serving service. */
import { generateKeyPairSync } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { decodeJwt } from "jose";
import { z } from "zod";
import { signedIn } from "../../../../shared/local/signed-in.ts";
import { exchangeOnce } from "../../../../shared/local/sign-in/sign-in.ts";
import { addBuiltinEndpoint } from "../../../../shared/endpoints/client/builtin-digests.ts";
import type { Session } from "../../../../shared/sdk/index.ts";
import { PolicyAnswer, SERVING_CLUSTER, ServiceInfo } from "../../../../shared/serving/contract/commands.ts";
import { CallerProfile } from "../../../../shared/serving/contract/http-shapes.ts";
import { RETENTION_CLUSTER } from "../../../../shared/spaces/contract/retention.ts";
import { MACHINES, type MachineName, SPACE } from "../topology.ts";
import {
  CHANNEL,
  ENDPOINT,
  ROLE,
  SERVICE,
  actorOn,
  connectOperator,
  hostOn,
  otherClientsOn,
  root,
  sleeperOn,
  state,
  visitorOn,
} from "./context.ts";

const ServingSettings = z.object({ origin: z.string(), key: z.string(), profile: CallerProfile });
type ServingSettings = z.infer<typeof ServingSettings>;

const settingsFile = (machine: MachineName): string => join(root, machine, "serving.json");

export function readServingSettings(machine: MachineName): ServingSettings {
  return ServingSettings.parse(JSON.parse(readFileSync(settingsFile(machine), "utf8")));
}

export async function setUpSpace(): Promise<void> {
  const operator = await connectOperator();
  const owner = await grantActors(operator);
  await operator.call("provisioner", "endpoint-assign", { endpoint: ENDPOINT, owner });
  // The default limits would remove the oldest posts of a long test.
  for (const store of ["chat", "delivery"])
    await operator.call("provisioner", "limits-set", { store, maxPerSubject: null });
  await publishService(operator, owner);
  await operator.close();
}

export async function useOneReplica(): Promise<void> {
  const operator = await connectOperator();
  addBuiltinEndpoint("provisioner", RETENTION_CLUSTER);
  await operator.call("provisioner", "inbox-replicas", { replicas: 1 });
  await operator.close();
}

/** Returns the token of the actors' owner. */
async function grantActors(operator: Session): Promise<string> {
  const { iss: issuer, sub: subject } = decodeJwt(await signedIn({ actor: "cli", state, space: SPACE }).idToken());
  const grant = (actor: string, permissions: object = {}) =>
    operator.call("auth", "actor-grant", { owner: { issuer, subject }, actor, ...permissions });
  for (const machine of MACHINES) {
    await grant(actorOn(machine), {
      allowSubscribe: [CHANNEL],
      allowPublish: [CHANNEL],
      role: ROLE,
      capabilities: ["run", "approve", "spawn", ENDPOINT, `${ENDPOINT}:worker`],
    });
    await grant(hostOn(machine), { capabilities: ["serve"] });
    await grant(visitorOn(machine));
    for (const actor of [sleeperOn(machine), ...otherClientsOn(machine)]) await grant(actor);
  }
  return (await exchangeOnce({ state, space: SPACE }, actorOn("a"))).owner;
}

async function publishService(operator: Session, owner: string): Promise<void> {
  addBuiltinEndpoint("serving", SERVING_CLUSTER);
  const published = await operator.call("serving", "publish", { name: SERVICE, endpoint: ENDPOINT });
  const { origin } = ServiceInfo.parse(published.data);
  for (const machine of MACHINES) {
    const pair = generateKeyPairSync("ed25519");
    const publicKey = Buffer.from(pair.publicKey.export({ format: "jwk" }).x ?? "", "base64url").toString("hex");
    const caller = { owner, actor: actorOn(machine) };
    const policy = await operator.call("serving", "policy", { name: SERVICE, caller, publicKey });
    const { profile } = PolicyAnswer.parse(policy.data);
    const key = pair.privateKey.export({ format: "pem", type: "pkcs8" });
    writeFileSync(settingsFile(machine), JSON.stringify({ origin, key, profile }));
  }
}
